"""The Python forms of the word and vector operations give the results of the machine code."""

import numpy as np
import pytest

from tocsin.index.primitives.columns.byte_access import CHUNK, PADDING, SEED, copy_chunk, hash_bytes
from tocsin.index.primitives.jit.interpreter import interpreting, python_form


@pytest.mark.parametrize("text", [b"", b"a.b", b'ab"', b"a\\", b" \x7f\x1f", "aé".encode(), b"x" * 50])
def test_both_forms_copy_and_hash_alike(text):
    data, (native, interpreted) = (
        np.frombuffer(b"-" + text + bytes(PADDING), np.uint8),
        np.ones((2, 2 * CHUNK), np.uint8),
    )
    wanted = copy_chunk(data, 1, native, 3), hash_bytes(SEED, 7, data, 1, len(text))
    with interpreting():
        plain = python_form(copy_chunk)(data, 1, interpreted, 3)
        assert (plain, python_form(hash_bytes)(SEED, 7, data, 1, len(text))) == wanted
    assert interpreted.tolist() == native.tolist()
