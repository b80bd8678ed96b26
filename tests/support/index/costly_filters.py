"""Filters with expensive predicates, and random records for them."""

COSTLY = {
    "plain elements": (
        *("any a where (x > {n} and not y = {c})", "any a where (not x = {n} or y in (1, {c}))"),
        *("any a where (not x exists and y < {c})", "any m where (@ > {n} and not @ = {c})"),
        *("any a.b where (not z = {n} and z < {c})", "any a where (x in (0, 2, 4, 6, 8, 10, 12, {c}) and not b.z = 1)"),
    ),
    "other elements": (
        *("any a where (x = {n} and any b where (not z = {c}))", "any a where (not x % {c} = 1)"),
        *("any a where (x within ({n}, {c}))", "any a where (not s contains '{c}')", "any a where (not y = {c})"),
    ),
    "patterns": (
        *("t matches 'X[0-{n}].*|{c}y'", "t matches '[A-Z][{n}-9].{{0,{c}}}'", "t glob 'X*{n}*' or t glob '?{c}*w'"),
        *("upper(t) matches 'X{n}( W)?|{c}Y'", "s matches 'X[{n}-9]+|X{c}z'", "upper(t) = 'X{n}'"),
    ),
    "numbers": ("m % {c} in (0 ^2, 1 ^3)", "m * {c} + a.x > 20", "a.x * {c} - m / a.y in (2, 4 ^2)", "m + {c} > 12"),
    "functions": ("substring(t, 1, {c}) in ('X1' ^2, 'X1 w')", "length(t) * {c} + a.x > 20", "length(t) % {c} = 2"),
    "comparisons": ("m < field(a.x * {c})", "length(t) * {c} > field(m + a.y)", "substring(t, 1, {c}) = field(s)"),
    "near": (
        *("t has 'x{n}' within {c} words of 'w'", "s has 'x{n}' within {c} words of 'w'"),
        "upper(t) has 'x{n}' within {c} words of 'w'",
    ),
    "points": ("p within {c}0 km of ({n}, 1)", "p within box (0, 0, 1.{c}, {n}.5)", "q within {c}0 km of (1, {n})"),
    "counts": ("at least 2 of (m = {n}, m < field(a.x), a.y < {c}, u is explicit null)", "u is explicit null"),
}


def draw_record(rng, tenants):
    def some(draw):
        return rng.choice((draw(), [draw() for _ in range(rng.randrange(4))]))

    def draw_text():
        return f"X{rng.randrange(3)}{rng.choice(('', ' w'))}"

    def draw_element():
        inner = some(lambda: {"z": rng.randrange(3)})
        return without_some({"x": rng.randrange(4), "y": some(lambda: rng.randrange(3)), "b": inner, "s": draw_text()})

    def draw_point():
        return {"lat": rng.uniform(0, 2), "lon": rng.uniform(0, 2)}

    def without_some(fields):
        return {name: one for name, one in fields.items() if rng.random() < 0.9}

    fields = {"k": rng.sample(range(tenants), rng.choice((1, 1, 2))), "t": some(draw_text), "s": draw_text()}
    fields |= {"a": some(draw_element), "m": some(lambda: rng.choice((0, 1, 2, 6, 2.5, "x")))}
    return without_some(fields | {"p": draw_point(), "q": some(draw_point), "u": rng.choice((1, None))})
