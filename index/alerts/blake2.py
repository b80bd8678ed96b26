"""BLAKE2b (RFC 7693) of each row of a column. A call of ``hashlib`` for each key would cost more than matching it."""

from __future__ import annotations

import math

import numpy as np

from tocsin.index.primitives.columns.byte_rows import ByteRows, Offsets
from tocsin.index.primitives.jit.annotations import Bool, Int, Int64s, UInt8s, UInt64s
from tocsin.index.primitives.jit.kernel import inlined, kernel

_BLOCK_BYTES = 128

_IV = np.array([math.isqrt(prime << 128) % 2**64 for prime in (2, 3, 5, 7, 11, 13, 17, 19)], np.uint64)

_PERMUTATIONS = (
    "0123456789abcdef ea489fd61c02b753 b8c052fdae367194 7931dcbe265a40f8 905724afe1bc683d "
    "2c6a0b834d75fe19 c51fed4a0763928b db7ec13950f4862a 6fe9b308c2d714a5 a2847615fb9e3cd0"
)
_SIGMA = np.array([[int(digit, 16) for digit in row] for row in (2 * _PERMUTATIONS.split())[:12]], np.uint8)


def digest_rows(rows: ByteRows, words: int) -> Int64s:
    """Return int64 [rows, words]: each row's digest of ``8 * words`` bytes, as little-endian numbers."""
    digests = np.empty((len(rows), words), np.uint64)
    _digest_rows(rows.data, rows.offsets, np.empty(8, np.uint64), np.empty(16, np.uint64), digests)
    return digests.view(np.int64)


@kernel
def _digest_rows(data: UInt8s, offsets: Offsets, state: UInt64s, block: UInt64s, digests: UInt64s) -> None:
    for row in range(len(digests)):
        for word in range(8):
            state[word] = _IV[word]
        state[0] ^= np.uint64(0x01010000 + 8 * digests.shape[1])
        first, length, done = offsets[row], offsets[row + 1] - offsets[row], 0
        while True:
            size = min(_BLOCK_BYTES, length - done)
            for word in range(16):
                block[word] = 0
            for place in range(size):
                block[place >> 3] |= np.uint64(data[first + done + place]) << np.uint64(8 * (place & 7))
            done += size
            _compress(block, done, done == length, state)
            if done == length:
                break
        for word in range(digests.shape[1]):
            digests[row, word] = state[word]


@inlined
def _compress(m: UInt64s, done: Int, is_last: Bool, h: UInt64s) -> None:
    v0, v1, v2, v3, v4, v5, v6, v7 = h[0], h[1], h[2], h[3], h[4], h[5], h[6], h[7]
    v8, v9, v10, v11 = _IV[0], _IV[1], _IV[2], _IV[3]
    v12, v13, v14, v15 = _IV[4] ^ np.uint64(done), _IV[5], ~_IV[6] if is_last else _IV[6], _IV[7]
    for r in range(len(_SIGMA)):
        v0, v4, v8, v12 = _mix(v0, v4, v8, v12, m[_SIGMA[r, 0]], m[_SIGMA[r, 1]])
        v1, v5, v9, v13 = _mix(v1, v5, v9, v13, m[_SIGMA[r, 2]], m[_SIGMA[r, 3]])
        v2, v6, v10, v14 = _mix(v2, v6, v10, v14, m[_SIGMA[r, 4]], m[_SIGMA[r, 5]])
        v3, v7, v11, v15 = _mix(v3, v7, v11, v15, m[_SIGMA[r, 6]], m[_SIGMA[r, 7]])
        v0, v5, v10, v15 = _mix(v0, v5, v10, v15, m[_SIGMA[r, 8]], m[_SIGMA[r, 9]])
        v1, v6, v11, v12 = _mix(v1, v6, v11, v12, m[_SIGMA[r, 10]], m[_SIGMA[r, 11]])
        v2, v7, v8, v13 = _mix(v2, v7, v8, v13, m[_SIGMA[r, 12]], m[_SIGMA[r, 13]])
        v3, v4, v9, v14 = _mix(v3, v4, v9, v14, m[_SIGMA[r, 14]], m[_SIGMA[r, 15]])
    h[0], h[1], h[2], h[3] = h[0] ^ v0 ^ v8, h[1] ^ v1 ^ v9, h[2] ^ v2 ^ v10, h[3] ^ v3 ^ v11
    h[4], h[5], h[6], h[7] = h[4] ^ v4 ^ v12, h[5] ^ v5 ^ v13, h[6] ^ v6 ^ v14, h[7] ^ v7 ^ v15


@inlined
def _mix(
    a: np.uint64, b: np.uint64, c: np.uint64, d: np.uint64, x: np.uint64, y: np.uint64
) -> tuple[np.uint64, np.uint64, np.uint64, np.uint64]:
    a = a + b + x
    d = _rotate(d ^ a, 32)
    c = c + d
    b = _rotate(b ^ c, 24)
    a = a + b + y
    d = _rotate(d ^ a, 16)
    c = c + d
    return a, _rotate(b ^ c, 63), c, d


@inlined
def _rotate(word: np.uint64, bits: Int) -> np.uint64:
    return (word >> np.uint64(bits)) | (word << np.uint64(64 - bits))
