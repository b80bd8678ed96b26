"""The kernel gives an address the key that the reference function gives it."""

import random

import numpy as np
import pytest

from tests.support.seeds import seeds
from tocsin.index.primitives.text.addresses import ADDRESS_BYTES, write_address
from tocsin.schemas.functions.addresses import host_key

ADDRESSES = (
    *("", "0.0.0.0", "255.255.255.255", "10.1.20.3", "1.2.3.256", "01.2.3.4", "1.2.3", "::", "::1", "1::", "fe80::1%e"),
    *("1:2:3:4:5:6:7:8", "1:2:3:4:5:6:7::", "::2:3:4:5:6:7:8", "2001:DB8:0::aBcF:0001", "1:2:3:4::5:6:7:8", "1::2::3"),
    *("::ffff:10.1.2.3", "::FFFF:a01:203", "::fffe:1.2.3.4", "1:2:3:4:5:6:1.2.3.4", "1:2:3:4:5:6:7:1.2.3.4"),
    *("::1.2.3.4", "0:0:0:0:0:ffff:0:0", "1:2:3:4:5::1.2.3.4", "1:2:3:4:5:6::1.2.3.4"),
    *("10.4.0.7:51234", "1.2.3.4:0", "1.2.3.4:65535", "1.2.3.4:65536", "1.2.3.4:000080", "1.2.3.4:", "[1.2.3.4]:80"),
    *("[fd00::7]:443", "[fd00::7]", "[::]:65535", "[::ffff:10.1.2.3]:80", "::ffff:10.1.2.3:80", "[]", "[", "[::1%e]:1"),
)
PIECES = ("", "", "::", ":0", ":80", *"[]::.0159fFgG@`/ %\x10\u0661")


def compiled_key(text):
    given, out = np.frombuffer(f"1{text}1".encode(), np.uint8).copy(), np.zeros(ADDRESS_BYTES + 8, np.uint8)
    end = write_address(given, 1, len(given) - 1, out, 2)
    assert not out[2 + ADDRESS_BYTES :].any()
    return out[2:end].tobytes().decode() or None


@pytest.mark.parametrize("seed", seeds(1, 20))
def test_addresses_and_their_misspellings_get_the_reference_key(seed):
    rng, texts = random.Random(seed), list(ADDRESSES)
    for text in rng.choices(ADDRESSES, k=10_000):
        for _ in range(rng.randint(1, 3)):
            at = rng.randint(0, len(text))
            text = text[:at] + rng.choice(PIECES) + text[at + rng.randrange(3) :]
        texts.append(text)
    wanted = {text: host_key(text) for text in texts}
    assert {text: key for text, key in wanted.items() if compiled_key(text) != key} == {}
    assert sum(map(bool, wanted.values())) > 300
