"""Seeded Sigma rules with every modifier that both pySigma and RSigma have, and events that often match them.

The cases avoid the five differences that docs/importing.md lists: ``exists`` on a null, ``neq`` on a missing field,
``fieldref`` on an array, bytes after the text of ``base64offset``, and wildcards in a value of ``startswith`` or
``endswith``.
"""

import random
from base64 import b64encode

TEXTS = (
    "cmd.exe",
    "CMD.EXE",
    r"C:\Tools\cmd.exe",
    "run -enc x",
    "run /enc x",
    "run \u2013enc y",
    "a*b",
    "axb",
    "Übel",
    "",
)
PATTERNS = ("cmd.exe", "Cmd*", "*.EXE", "c?d.exe", r"C:\Tools\\*", r"a\*b", "a*b", "*enc*", "übel", "run*x", "")
PARTS = ("cmd", "CMD", ".exe", "\\cmd.exe", "run ", "C:\\", "üb", "x")
EXPRESSIONS = (r"cmd\.exe$", "^run .enc", "^[a-c]", "CMD|axb", "(?i)tools", "one.two", "^two$", r"a\*b")
SECRETS = ("whoami", "net user")
ENCODINGS = {"": "utf-8", "wide|": "utf-16le", "utf16le|": "utf-16le", "utf16be|": "utf-16be"}
TIMES = ("2026-01-01T00:30:00Z", "2026-03-09T14:05:00Z", "2027-01-01T14:30:00Z", "2026-12-28T23:59:00Z")
TIME_PARTS = {"minute": 30, "hour": 14, "day": 1, "week": 53, "month": 1, "year": 2026}
CONDITIONS = (
    *("s1", "s1 and s2", "s1 or s2", "s1 and not s2", "not s1 or s2 and other", "(s1 or s2) and not other"),
    *("1 of s*", "all of s*", "1 of them", "all of them", "other and not 1 of s*", "not all of s*"),
)


def draw_event(seed):
    rng = random.Random(seed)
    encoding = rng.choice(list(ENCODINGS.values()))
    secret = rng.choice(("", "a", "ab")) + rng.choice(SECRETS) + encoding
    event = {
        "a": rng.choice((*TEXTS, "one\ntwo", None, list(rng.sample(TEXTS, 2)))),
        "b": rng.choice(TEXTS),
        "user": {"name": rng.choice(TEXTS)},
        "n": rng.choice((1, 7, 7.5, 4688, "7", "4688")),
        "ok": rng.choice((True, False, "true")),
        "ip": rng.choice(("10.1.2.3", "192.0.2.9", "2001:db8::1", "none")),
        "at": rng.choice(TIMES),
        "blob": b64encode(secret.encode(encoding)).decode(),
    }
    return {name: value for name, value in event.items() if name == "b" or rng.random() < 0.85}


def draw_rule(seed, title):
    rng = random.Random(seed)
    detection = {name: draw_selection(rng) for name in ("s1", "s2", "other")}
    return {
        "title": title,
        "logsource": {"product": "any"},
        "detection": detection | {"condition": rng.choice(CONDITIONS)},
    }


def draw_selection(rng):
    if rng.random() < 0.08:
        return rng.sample(("cmd", "ENC", "tools", "10.1", "run*x"), rng.randint(1, 2))
    maps = [dict(draw_item(rng) for _ in range(rng.choice((1, 1, 2)))) for _ in range(rng.choice((1, 1, 2)))]
    return maps if len(maps) > 1 else maps[0]


def draw_item(rng):
    field, cased = rng.choice(("a", "a", "b", "user.name")), rng.choice(("", "", "|cased"))
    place, part = rng.choice(("contains", "startswith", "endswith")), rng.choice(list(TIME_PARTS))

    modifier, encoding = rng.choice(list(ENCODINGS.items()))
    secrets = [secret + encoding for secret in SECRETS]

    def some(values):
        return rng.choice(values) if rng.random() < 0.5 else rng.sample(values, 2)

    return rng.choice(
        (
            (field + cased, some(PATTERNS)),
            (f"{field}|{place}{cased}", some(PARTS)),
            (f"{field}{cased}|{place}", some(PARTS)),
            (f"{field}|contains|all", rng.sample((*PARTS, "enc ?", "a*b"), 2)),
            (f"{field}|contains|windash", rng.choice((" -enc", "run -enc x"))),
            (f"{field}|re{rng.choice(('', '|i', '|m', '|s', '|i|s'))}", some(EXPRESSIONS)),
            rng.choice((("b|fieldref", "user.name"), ("user.name|fieldref", "b"))),
            ("b|neq", some(PATTERNS)),
            (f"{rng.choice(('user', 'user.name', 'n'))}|exists", rng.random() < 0.5),
            (field, None),
            ("n", some((1, 7, 7.5, 4688, "7"))),
            (f"n|{rng.choice(('gt', 'gte', 'lt', 'lte'))}", rng.choice((1, 7, 100))),
            ("ok", rng.random() < 0.5),
            ("ip|cidr", some(("10.0.0.0/8", "192.0.2.8/30", "2001:db8::/32"))),
            (f"at|{part}", TIME_PARTS[part]),
            (f"blob|{modifier}base64offset|contains", some(secrets)),
            (f"blob|{modifier}base64", some(secrets)),
        )
    )
