"""Reads the whole of a name that is not valid as it is written, such as ``.level`` or ``labels."a/b"``."""

import re
from typing import Final, NamedTuple

from tocsin.schemas.filters.leaf_printer import format_attribute
from tocsin.schemas.filters.shapes import COMMENT, NAME, NUMBER, STRING

_WORD: Final = r"[$@]{0,2}\w[\w$@]*+"
_SUBSCRIPT: Final = rf"\.?\[(?:{NAME}|{STRING}|\*?|[0-9]++(?=\][.\[]))\]"
_PATH: Final = (
    rf"(?:(?P<root>[$@]?(?=\.(?![0-9]))|\$(?=\[))(?:\.(?:{_WORD}|{NAME})|{_SUBSCRIPT})|{_WORD}|{NAME})"
    rf"(?>\.(?:{NAME}|{STRING})|{_SUBSCRIPT}|(?:\.++|-++|\\?[./:-]){_WORD})*+"
)
_TOKEN: Final = re.compile(rf"{STRING}|{COMMENT}|(?P<path>{_PATH})|(?:['\"`]|/\*)(?s:.*)")
"""A quote or a comment that is not closed takes the rest, so that a search takes linear time."""

_PART: Final = re.compile(rf"\.?\[(?P<key>{NAME}|{STRING})\]|(?P<quoted>{NAME}|{STRING})|\.?\[(?:\*|[0-9]*+)\]|\\")
_VALID: Final = re.compile(rf"{NAME}|{NUMBER}|[^\W\d]\w*+(?>\.\w++)*+")
_OPERATOR: Final = re.compile(
    r"\s*+(?:[=<>]|!=|(?:not\s++)?(?:between|contains|ends|exists|glob|has|i?like|in|is|matches|starts|strong)\b)",
    re.IGNORECASE,
)
_CALL_BEFORE: Final = re.compile(r"(?<!\ball|\band|\bany|\bnot)(?<!\bor)(?<=\w)\(", re.IGNORECASE)


class WholeName(NamedTuple):
    """A name as it is written, its offset in the filter, and the valid spelling of the name that was meant."""

    written: str
    start: int
    spelling: str


def find_whole_name(text: str, offset: int) -> WholeName | None:
    """Return the name around an offset of a filter, or None if there is none or it is a single valid token."""
    found = next((token for token in _TOKEN.finditer(text) if token.end() > offset), None)
    if found is None or found.start() > offset or found["path"] is None or _VALID.fullmatch(found[0]):
        return None
    if ":" in _PART.sub("", found[0]) and not _is_subject(found):  # likelier field:value, as in a query string
        return None
    name = _PART.sub(_read_part, found[0])
    if found["root"] is not None:  # jq and JSONPath begin a path with the event itself
        name = name.removeprefix(found["root"]).removeprefix(".")
    if not name.isprintable() or not re.search(r"[^\W\d]", name):
        return None
    return WholeName(found[0], found.start(), format_attribute(name))


def spell_name(text: str, start: int, end: int) -> str:
    """Return the valid spelling of the whole name that the token ``text[start:end]`` is a part of."""
    whole = find_whole_name(text, start)
    return text[start:end] if whole is None else whole.spelling


def unquote_name(token: str) -> str:
    """Return the name that a token stands for, with or without its quotes."""
    return token[1:-1].replace(2 * token[0], token[0]) if token.startswith(('"', "`")) else token


def _is_subject(found: re.Match[str]) -> bool:
    text = found.string
    is_argument = _CALL_BEFORE.match(text, max(0, found.start() - 1)) is not None
    return is_argument or _OPERATOR.match(text, found.end()) is not None


def _read_part(found: re.Match[str]) -> str:
    """A subscript is a nested field. ``[]``, ``[*]``, a position and a backslash add nothing to a name."""
    if (quoted := found["key"] or found["quoted"]) is None:
        return ""
    return "." * bool(found["key"]) + quoted[1:-1].replace(2 * quoted[0], quoted[0])
