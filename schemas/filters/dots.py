"""The dot of a regular expression, which matches a line break in filter text but not in a tree.

A tree's pattern is RE2's as it stands, so stored and imported trees keep their meaning. The parser therefore puts
``(?s)`` before a pattern with a dot, and the printer does the inverse:

=============  ============
filter text    tree
=============  ============
``a.*``        ``(?s)a.*``
``(?-s)a.*``   ``a.*``
``(?is)a.*``   ``(?is)a.*``
``a+``         ``a+``
=============  ============

A stored scope and a stored ``until`` are text whose patterns are spelt as in a tree.
"""

import re
from collections.abc import Callable
from typing import Final

DOT_ALL: Final = "(?s)"
_DOT_IN_LINE: Final = "(?-s)"

_NO_DOT: Final = r"[^\\\[.]++|\\Q.*?(?:\\E|\Z)|\\.|\[\^?+\]?+(?:\[:\^?\w++:\]|\\.|[^\]])*+\]"
"""Literal text, a quoted part, an escape or a class."""

_has_dot = re.compile(rf"(?:{_NO_DOT})*+\.", re.DOTALL).match
_has_own_flag = re.compile(r"\(\?[imU-]*+s[imsU-]*+\)").match

_BLANK: Final = r"\s++|--[^\n]*+|/\*.*?(?:\*/|\Z)"
_STRING: Final = r"'[^']*+(?>''[^']*+)*+'"
_TOKEN: Final = re.compile(
    rf"""(?P<operator>matches(?>{_BLANK})*+)(?P<pattern>{_STRING})|{_STRING}|{_BLANK}|"[^"]*+"|`[^`]*+`|[\w.]++""",
    re.DOTALL | re.IGNORECASE,
)
_find_operator = re.compile("matches", re.IGNORECASE).search

_STORED_FLAG: Final = re.compile(rb"""("pattern":"|(?i:matches) *+')\(\?-?s\)""")


def read_pattern(written: str) -> str:
    """Return the pattern of a tree for that of a filter text."""
    if not _has_dot(written):
        return written
    if written.startswith(_DOT_IN_LINE):
        return written.removeprefix(_DOT_IN_LINE)
    return written if _has_own_flag(written) else DOT_ALL + written


def write_pattern(pattern: str) -> str:
    """Return the shortest pattern of a filter text for that of a tree. This is the inverse of `read_pattern`."""
    for written in (pattern.removeprefix(DOT_ALL), pattern):
        if read_pattern(written) == pattern:
            return written
    return _DOT_IN_LINE + pattern


def to_stored_text(text: str) -> str:
    """Return a filter text with its patterns spelt as in a tree."""
    return _respell(text, read_pattern)


def from_stored_text(text: str) -> str:
    """Return the filter text for the result of `to_stored_text`."""
    return _respell(text, write_pattern)


def without_dot_flags(encoded: bytes) -> bytes:
    """Return the JSON of a tree or a stored subscription without the ``(?s)`` or ``(?-s)`` before its patterns.

    That is the same for a text as this release reads it, and as release 0.10.0 did.
    """
    return _STORED_FLAG.sub(rb"\1", encoded) if b"s)" in encoded else encoded


def _respell(text: str, convert: Callable[[str], str]) -> str:
    def replace(token: re.Match[str]) -> str:
        # The doubled quotes inside a pattern do not affect its dots or its flags.
        return token[0] if token["pattern"] is None else f"{token['operator']}'{convert(token['pattern'][1:-1])}'"

    return _TOKEN.sub(replace, text) if _find_operator(text) else text
