"""Ways in which a cached file goes bad. Each replaces the file, because the test's process may have mapped it."""

import pytest

each_damage = pytest.mark.parametrize("kind", ["empty", "cut short", "zeroed", "unreadable"])


def damage(file, kind):
    content = file.read_bytes()
    third = len(content) // 3
    file.unlink()
    if kind == "unreadable":
        file.symlink_to(file.name)  # no mode would keep root from reading
    else:
        zeroed = content[:third] + bytes(third) + content[2 * third :]
        file.write_bytes({"empty": b"", "cut short": content[:-third], "zeroed": zeroed}[kind])
