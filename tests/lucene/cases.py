"""Seeded query strings and events over a small vocabulary, so that about every other pair matches."""

import random

MAPPING = {"properties": {"t": {"type": "text"}, "u": {"type": "text"}, "k": {"type": "keyword"}}}

WORDS = ("red", "rod", "fox", "foxes", "Owl", "owl", "web", "01", "7", "café", "o'neil")
NAMES = ("red", "Owl", "web-01", "red fox", "a/b", "fox*", "7")
TERMS = (*WORDS, "web-01", r"red\ fox", r"a\/b", r"fox\*", r"\u0072ed", "red+fox", "...", "TO", "ANDY", "a&&b")
PATTERNS = ("fox*", "r?d", "*ox", "O*", "f*s", "?", "web-*", r"red\ *", "*e*", r"fox\**", "/r[eo]d/", r"/a\/b|fox.*/")
RANGES = ("[fox TO red]", "{fox TO red}", "[fox TO red}", "[* TO Owl]", "{rod TO *]", '["red fox" TO "web"]')
SIGNS = (*'()"-+!:^~*?\\/[]{}| ', " AND ", " OR ", " NOT ", "~1", "^2")


def draw_event(seed):
    rng = random.Random(seed)
    event = {name: [draw_text(rng) for _ in range(rng.choice((1, 1, 2)))] for name in "tu" if rng.random() < 0.85}
    return event | ({"k": rng.sample(NAMES, rng.choice((1, 1, 2)))} if rng.random() < 0.8 or not event else {})


def draw_text(rng):
    return "".join(rng.choice(WORDS) + rng.choice((" ", " ", ", ", "-")) for _ in range(rng.randint(1, 9)))


def draw_query(seed):
    """Return a query. One in eight has a stray sign or lacks a character, which may make it invalid."""
    rng = random.Random(seed)
    options = {"default_operator": rng.choice(("or", "or", "and"))}
    if seed % 4:
        name, text = "query_string", draw_group(rng, 2)
        options["default_field"] = rng.choice("ttuk")
    else:
        name, text = "simple_query_string", draw_simple_group(rng, 2)
        options["fields"] = rng.sample("tuk", rng.randint(1, 3))
        options["flags"] = -1 if rng.random() < 0.8 else rng.randrange(1024)
    if rng.random() < 0.125:
        at = rng.randrange(len(text))
        text = text[:at] + rng.choice(SIGNS) + text[at:] if rng.random() < 0.7 else text[:at] + text[at + 1 :]
    if rng.random() < 0.15 and len(options.get("fields", "")) < 2:  # Elasticsearch does not count fields as clauses
        options["minimum_should_match"] = rng.choice((1, 2))
    return {name: {"query": text or "red", **options}}


def draw_group(rng, depth):
    text = draw_clause(rng, depth)
    for _ in range(rng.choice((0, 1, 1, 2, 3))):
        text += rng.choice((" ", " ", " ", " AND ", " OR ", " && ", " || ", " - ")) + draw_clause(rng, depth)
    return text


def draw_clause(rng, depth):
    sign = rng.choice(("", "", "", "", "", "+", "-", "NOT ", "!"))
    if rng.random() < 0.06:
        return sign + rng.choice(("_exists_:t", "_exists_:k", "u:*", "*:*"))
    field = rng.choice(("", "", "", "t:", "u:", "k:", "t: "))
    if depth and rng.random() < 0.2:
        body = f"({draw_group(rng, depth - 1)})"
    else:
        body = rng.choice(rng.choice((TERMS, TERMS, TERMS, PATTERNS, RANGES, [draw_phrase(rng)], [draw_phrase(rng)])))
    return sign + field + body + rng.choice(("",) * 9 + ("^2",))


def draw_phrase(rng):
    words = rng.choices(WORDS, k=rng.choice((1, 2, 2, 2, 3)))
    slop = rng.choice(("", "", "~0", "~1", "~1", *(("~2", "~3", "~5") if len(words) < 3 else ())))
    return f'"{" ".join(words)}"{slop}'


def draw_simple_group(rng, depth):
    parts = []
    for _ in range(rng.randint(1, 4)):
        body = rng.choice((rng.choice(TERMS), rng.choice(WORDS), draw_phrase(rng), rng.choice(("fox*", "R*", "web-*"))))
        body = f"({draw_simple_group(rng, depth - 1)})" if depth and rng.random() < 0.2 else body
        parts += [rng.choice((" ", " ", " + ", " | ", "|", " +")), rng.choice(("", "", "", "-", "--")), body]
    return "".join(parts[1:])
