"""Sends the put of one key with the value as its body. In the JSON of a transaction, a large value costs many times as much."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Optional

from ._encoding import _MAX_INT, Seconds, _path, _quoted, _text
from ._idempotency import _idempotency_header, _new_idempotency_key, _place
from ._outcomes import Written
from ._request import _Request
from ._txn import Txn

_HEADER_VALUE = re.compile("[!-~]([ -~]*[!-~])?")


def _put(txn: Txn, idempotency_key: Optional[str], timeout: Optional[Seconds]) -> Written:
    """Runs a transaction that has one put, and conditions only on its key.

    A retry must have the form of the first request, and 0.9.0 sends every put as a transaction. So does this function, if the idempotency
    key has no place: an earlier client may have used that one.
    """
    client, [put] = txn._client, txn._then
    assert put.key is not None
    op = _quoted("put", put.key)
    if idempotency_key is None and client._exactly_once:
        idempotency_key = _new_idempotency_key(client, put.subject(client._prefix))
    headers = _put_headers(txn._if, put.fields)
    if headers is None or idempotency_key is not None and not _place(idempotency_key):
        result = txn._run(op, idempotency_key, timeout)
        return Written(result[0].version, result.replayed)
    if idempotency_key:
        headers["Idempotency-Key"] = _idempotency_header(client._prefix, idempotency_key)
    query = "&".join([f"{name}={str(put.fields[name]).lower()}" for name in ("ttl", "keepttl") if name in put.fields])
    target = _path("/v1/kv/", client._prefix, put.key) + (query and "?" + query)
    request = _Request(op, "PUT", target, put.value, headers, write=True, repeat=bool(idempotency_key), timed=True)
    request.idempotency_key, request.key = idempotency_key or "", _text(put.key)
    answer = client._send(request, timeout)
    return Written(answer.version(), answer.replayed)


def _put_headers(conditions: List[Dict[str, Any]], fields: Dict[str, Any]) -> Optional[Dict[str, str]]:
    """Returns the headers for the conditions and the content type of a put, None if only a transaction can express them."""
    headers = {}
    if "content_type" in fields or "content_type_b64" in fields:
        headers["Content-Type"] = fields.get("content_type", "")
        if not _HEADER_VALUE.fullmatch(headers["Content-Type"]):
            return None
    if not conditions:
        return headers
    exists, version = conditions[0].get("exists"), conditions[0].get("version")
    if len(conditions) > 1:  # The response to a PUT would not say which of them are false.
        return None
    if exists is not None:
        return {**headers, "If-Match" if exists else "If-None-Match": "*"}
    return {**headers, "If-Match": f'"{version}"'} if type(version) is int and 0 < version <= _MAX_INT else None
