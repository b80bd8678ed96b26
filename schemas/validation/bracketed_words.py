"""Tells a word in brackets, as in the glob pattern ``*[preauth]*``, from a class of characters such as ``[NSEW]``."""

import re
from typing import Final

_CLASS: Final = re.compile(r"\\.|\[[!^]?(?>\\.|.)(?>\\.|[^]])*+\]", re.DOTALL)
"""A class, or an escaped character, which cannot begin one."""

_RUN: Final = re.compile(r"[A-Z]?[a-z]{2,}|[A-Z]{2,}(?![a-z])")
_SEPARATORS: Final = ("*", " ", ":")

_TAGS: Final = re.compile(
    r"trace|debug|info|notice|warn|warning|error|fatal|crit|critical|alert|emerg|dbg|inf|wrn|err|ftl|ok"
    r"|api|sql|host|json|stdin|stdout|stderr"
)
"""Frequent in logs, so these are words even if they are short or in alphabetical order."""

_ALPHABETS: Final = tuple(
    map(frozenset, ("aeiouy", "nsew", "acgtun", "ivxlcdm", "crudt", "diwefv", "qwerty", "wasd", "lrud", "xyzw"))
)
"""Classes that can be pronounced: vowels, directions, bases, numerals, operations, initials of levels, keys
and axes."""

_SYLLABLES: Final = re.compile(
    r"(?:s?[^aeiouy][hlrw]?|[cpt]hr|s[^aeiouy])?[aeiouy]++(?:[^aeiouy]{1,4}+[aeiouy]++)*+(?:[^aeiouy]{0,2}[hstx]?)"
)
_WEEK: Final = "mtwtfss"
_DOUBLED: Final = re.compile(r"(.)\1")


def escape_bracketed_words(pattern: str) -> str:
    """Return a valid glob pattern with a backslash before each bracket around a word."""
    return _CLASS.sub(lambda found: rf"\[{found[0][1:-1]}\]" if _holds_word(found) else found[0], pattern)


def _holds_word(found: re.Match[str]) -> bool:
    members = found[0][1:-1]
    if found[0][0] != "[" or members[0] in "!^]" or "[" in members or "\\" in members:
        return False
    before = found.string[found.start() - 1 : found.start()]
    after = found.string[found.end() : found.end() + 1]
    stands_apart = before in _SEPARATORS or after in _SEPARATORS
    return any(_is_word(run, stands_apart) for run in _RUN.findall(members))


def _is_word(run: str, stands_apart: bool) -> bool:
    """A class that is the whole pattern, or part of a code, is a word only if it needlessly repeats a letter."""
    letters = run.lower()
    can_be_spoken = _SYLLABLES.fullmatch(letters) is not None
    has_repeats = len(set(letters)) < len(letters) if can_be_spoken else _DOUBLED.search(letters) is not None
    if letters == _WEEK[: len(letters)] and len(letters) > 4:
        return False
    if has_repeats and len(set(run)) < len(run) and len(set(letters)) > 1:
        return True
    if _TAGS.fullmatch(letters):
        return stands_apart or len(letters) > 3
    is_listed = list(letters) == sorted(letters) or any(alphabet.issuperset(letters) for alphabet in _ALPHABETS)
    return stands_apart and len(letters) > 3 and can_be_spoken and not is_listed
