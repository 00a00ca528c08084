"""Orders keys by their partitions, so that a transaction of many keys needs few of them."""

from __future__ import annotations

import re
import struct

_MASK = 2**64 - 1
_PRIME1, _PRIME2, _PRIME3 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
_PRIME4, _PRIME5 = 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5


def _rotated(value: int, bits: int) -> int:
    value &= _MASK
    return (value << bits | value >> 64 - bits) & _MASK


def _mixed(state: int, word: int) -> int:
    return _rotated(state + word * _PRIME2, 31) * _PRIME1 & _MASK


def _ring_hash(key: bytes) -> int:
    """XXH64 of the key's tag, or of the key. Its top bits are the partition, so it sorts keys by partition in a ring of any size."""
    tag = re.match(rb"[^{]*\{([^}]+)\}", key)
    data, state = tag[1] if tag else key, _PRIME5
    at = len(data) // 32 * 32
    if at:
        lanes = [_PRIME1 + _PRIME2, _PRIME2, 0, -_PRIME1]
        for stripe in struct.iter_unpack("<4Q", data[:at]):
            lanes = list(map(_mixed, lanes, stripe))
        state = sum(map(_rotated, lanes, (1, 7, 12, 18)))
        for lane in lanes:
            state = (state ^ _mixed(0, lane)) * _PRIME1 + _PRIME4
    state += len(data)
    while at + 8 <= len(data):
        state = _rotated(state ^ _mixed(0, int.from_bytes(data[at : at + 8], "little")), 27) * _PRIME1 + _PRIME4
        at += 8
    if at + 4 <= len(data):
        state = _rotated(state ^ int.from_bytes(data[at : at + 4], "little") * _PRIME1, 23) * _PRIME2 + _PRIME3
        at += 4
    for byte in data[at:]:
        state = _rotated(state ^ byte * _PRIME5, 11) * _PRIME1
    for shift, factor in ((33, _PRIME2), (29, _PRIME3), (32, 1)):
        state &= _MASK
        state = (state ^ state >> shift) * factor
    return state
