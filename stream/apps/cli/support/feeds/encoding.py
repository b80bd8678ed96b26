"""Decodes a feed as a browser would: by its first bytes, or else by the web's meaning of the label that it declares."""

from __future__ import annotations

import codecs
import re
from contextlib import suppress
from typing import Final

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.text_files import detect_encoding

WINDOWS_1252: Final = {code: bytes([code]).decode("cp1252", "ignore") or chr(code) for code in range(0x80, 0xA0)}
"""The characters that Windows has in the place of the control characters of Latin-1."""

_DECLARATION: Final = re.compile(rb"""<\?xml[^<>]*?encoding\s*=\s*["']([\w.:-]{1,40})["']""")
_LABELS: Final = {"windows-31j": "cp932", "windows-874": "cp874", "iso-8859-8-i": "iso8859-8", "unicode": "utf-16"}
"""Labels that Python does not know."""

_SUPERSETS: Final = {
    "shift_jis": "cp932",
    "euc_jp": "euc_jis_2004",
    "gb2312": "gb18030",
    "gbk": "gb18030",
    "euc_kr": "cp949",
    "big5": "big5hkscs",
    "tis-620": "cp874",
}
_NOT_CHARSETS: Final = ("idna", "punycode", "unicode-escape", "raw-unicode-escape", "undefined")
_INVALID_BYTES: Final = re.compile("[\udc80-\udcff]+")
_MAX_STRAY_BYTES: Final = 3
"""A longer run of bytes that are not UTF-8 is a word of another script, whose encoding cannot be guessed."""

_MAX_STRAY_SHARE: Final = 0.01
"""In other encodings, the share of the characters beyond ASCII that may be invalid."""


def decode_feed(data: bytes, warnings: dict[str, str]) -> str:
    """Return the text of a feed. If it is not in its declared encoding, add a warning.

    Raises
    ------
    TocsinError
        The encoding is unknown, or too much of the text is invalid in it.
    """
    if (marked := detect_encoding(data)) != "utf-8":
        return _decode_utf_8(data[3:], warnings) if marked == "utf-8-sig" else _decode(data, marked, warnings)
    declaration = _DECLARATION.search(data, 0, 2000)
    label = declaration[1].decode().lower() if declaration else "utf-8"
    codec = _find_codec(label)
    if codec == "utf-8":
        return _decode_utf_8(data, warnings)
    with suppress(UnicodeDecodeError):
        text = data.decode()  # text in another encoding is hardly ever valid UTF-8, unless it is all ASCII
        if not text.isascii() or codec is None or codec.startswith(("utf-16", "utf-32")):
            warnings["encoding"] = f"the feed declares the encoding {label!r}, but is UTF-8 and is read as that"
            return text
    if codec is None:
        raise TocsinError(f"the feed declares the unknown encoding {label!r}; convert it to UTF-8, and declare that")
    if codec.startswith(("utf-16", "utf-32")):
        return _decode_utf_8(data, warnings)
    return _decode(data, "latin-1" if codec in ("ascii", "cp1252") else codec, warnings)  # see `WINDOWS_1252`


def _find_codec(label: str) -> str | None:
    try:
        name = codecs.lookup(_LABELS.get(label, label.removeprefix("x-"))).name
        return None if name in _NOT_CHARSETS or not "<".encode(name) else name
    except LookupError:  # also for a codec that is not for text
        return None


def _decode(data: bytes, codec: str, warnings: dict[str, str]) -> str:
    with suppress(UnicodeDecodeError):
        return data.decode(codec)
    text = data.decode(_SUPERSETS.get(codec, codec), "replace")
    if invalid := text.count("\ufffd"):
        if invalid > 1 + _MAX_STRAY_SHARE * (len(text) - len(text.encode("ascii", "ignore"))):
            raise _wrong_encoding()
        line = text.count("\n", 0, text.index("\ufffd")) + 1
        warnings["encoding"] = f"line {line}: bytes that are not valid {codec.upper()} are replaced, here and later"
    return text


def _decode_utf_8(data: bytes, warnings: dict[str, str]) -> str:
    def replace(run: re.Match[str]) -> str:
        if len(run[0]) > _MAX_STRAY_BYTES:
            raise _wrong_encoding()
        if "encoding" not in warnings:
            line = run.string.count("\n", 0, run.start()) + 1
            warnings["encoding"] = f"line {line}: invalid bytes of UTF-8 are read as Windows-1252, here and later"
        return run[0].encode(errors="surrogateescape").decode("latin-1")

    return _INVALID_BYTES.sub(replace, data.decode(errors="surrogateescape"))


def _wrong_encoding() -> TocsinError:
    return TocsinError(
        "the feed is not in the encoding that it declares (UTF-8 if it declares none), so nothing was published; "
        "convert it to UTF-8, or correct the encoding in its XML declaration"
    )
