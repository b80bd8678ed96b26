"""Stands for an Arrow string that is not UTF-8, so that only its own row is rejected."""

from __future__ import annotations

from typing import Final

PROBLEM: Final = "it is not valid UTF-8; decode the column with its real encoding, or give it a binary type"


class InvalidText:
    """A cell that has no JSON value. Arrow does not check the strings that it reads from files or other programs."""

    def __repr__(self) -> str:
        return "<text that is not UTF-8>"
