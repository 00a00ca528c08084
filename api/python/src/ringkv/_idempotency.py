"""Generates idempotency keys, and translates them for the nodes. The Go package api/internal/idempotency explains their places."""

from __future__ import annotations

import hashlib
import os
import re

from ._errors import InvalidRequestError
from ._partitions import _ring_hash
from ._protocols import _Requester

_PLACE = re.compile("ringkv-at-[0-9a-f]{3}-")


def _new_idempotency_key(client: _Requester, key: bytes) -> str:
    """Returns a random idempotency key. From feature level 18 on, it names the partition of a full key, which then stores the answer."""
    random_text = os.urandom(16).hex()
    return f"ringkv-at-{_ring_hash(key) >> 52:03x}-{random_text}" if client._cluster.is_placing() else random_text


def _place(idempotency_key: str) -> str:
    """Returns the beginning of an idempotency key that is its place, "" if it has none."""
    place = _PLACE.match(idempotency_key)
    return place[0] if place else ""


def _idempotency_header(prefix: bytes, idempotency_key: str) -> str:
    """Returns what nodes get for an idempotency key of a client with this prefix. The Go SDK does the same."""
    if not (1 <= len(idempotency_key) <= 256 and idempotency_key.isascii() and idempotency_key.isprintable()):
        raise InvalidRequestError(f"idempotency_key {idempotency_key!r:.80}: want 1 to 256 visible ASCII characters")
    if not prefix:
        return idempotency_key
    return _place(idempotency_key) + hashlib.sha256(idempotency_key.encode() + b"\0" + prefix).hexdigest()
