"""The conditions and operations of a transaction, and transactions that are built in advance."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Dict, List, Mapping, Optional, TypeVar, Union

from ._encoding import (
    OMITTED, Data, Document, Seconds, _Omissible, _bounds, _bytes, _document, _from_json, _full, _given, _integers, _json_field,
    _json_forms, _pointer, _quoted, _short, _strict_bounds, _text, _ttl, _utf8,
)
from ._errors import InvalidRequestError
from ._hook import _hooked
from ._idempotency import _idempotency_header, _new_idempotency_key
from ._lock import Lock
from ._protocols import _Requester
from ._request import _Request
from ._values import Item, TxnResult

Ops = TypeVar("Ops", bound="_Operations")


class _Range:
    """The keys with a prefix from start (inclusive) to end (exclusive), as the program names them. An empty end sets no bound."""

    def __init__(self, prefix: Data, start: Data, end: Data) -> None:
        self.prefix, self.start, self.end = _bytes(prefix, "prefix"), _bytes(start, "start"), _bytes(end, "end")

    def __contains__(self, key: bytes) -> bool:
        return key.startswith(self.prefix) and self.start <= key and (not self.end or key < self.end)

    def overlaps(self, other: _Range) -> bool:
        lowest = max(self.prefix, self.start, other.prefix, other.start)
        return lowest in self and lowest in other


@dataclass(frozen=True)
class _Op:
    kind: str
    key: Optional[bytes]  # None for a range, which is in fields
    value: Optional[bytes]  # of a put
    fields: Dict[str, Any]  # the rest of its JSON
    cleared: Optional[_Range] = None  # of a delete_range

    def json(self, prefix: bytes) -> Dict[str, Any]:
        if self.key is None:
            return {"op": self.kind, **self.fields}
        value = {} if self.value is None else _json_field("value", self.value, "value")
        return {"op": self.kind, **_json_field("key", self.key and prefix + self.key, "key"), **value, **self.fields}

    def subject(self, prefix: bytes) -> bytes:
        """The full key, or the full prefix of the range."""
        return (_from_json(self.fields, "prefix") or b"") if self.key is None else prefix + self.key

    def item(self, result: Mapping[str, Any]) -> Optional[Item]:
        """The key after this operation."""
        value = self.value if self.kind == "put" else _from_json(result, "value")
        return None if self.key is None or "version" not in result else Item(_text(self.key), value or b"", result["version"])


class _Operations:
    """Conditions and operations. All methods return the object itself."""

    def __init__(self, client: _Requester) -> None:
        self._client = client
        self._if: List[Dict[str, Any]] = []
        self._then: List[_Op] = []
        self._else: Optional[List[_Op]] = None
        self._managed = False  # the operations may change protected keys

    def if_version(self: Ops, key: Data, version: int) -> Ops:
        """Requires that the key has this version; 0 means that it is absent."""
        return self._require("key", key, version=version)

    def if_exists(self: Ops, key: Data) -> Ops:
        """Requires that the key exists."""
        return self._require("key", key, exists=True)

    def if_absent(self: Ops, key: Data) -> Ops:
        """Requires that the key does not exist."""
        return self._require("key", key, exists=False)

    def if_value(self: Ops, key: Data, value: Data) -> Ops:
        """Requires that the key has this value."""
        return self._require("key", key, **_json_field("value", value, "value"))

    def if_number(
        self: Ops, key: Data, *, field: _Omissible[str] = OMITTED, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Requires that the value, or a field of it (see if_field), is an integer within inclusive bounds. What is absent counts as 0."""
        bounds = _integers(**_given(min=min, max=max))
        if not bounds:
            raise InvalidRequestError(f"{_quoted('if_number', key)}: pass min, max or both")
        return self._require("key", key, **bounds, **_field_member(field))

    def if_field(self: Ops, key: Data, field: str, value: Union[str, int, bool, None]) -> Ops:
        """Requires that a member of the key's JSON value equals value; None stands for null.

        field is a JSON Pointer, such as "/status" or "/items/0/price". If the value is not JSON, all conditions on fields are false.
        """
        if isinstance(value, str):
            value = _utf8(value, "value")
        elif isinstance(value, (int, float)) and not isinstance(value, bool):
            _integers(value=value)
        elif value is not None and not isinstance(value, bool):
            raise TypeError(f"value is of type {type(value).__name__}: a field is compared with a str, an int, a bool or None")
        return self._require("key", key, field=_pointer(field), json=value)

    def if_field_exists(self: Ops, key: Data, field: str) -> Ops:
        """Requires that the key's JSON value has this member, even if it is null."""
        return self._require("key", key, field=_pointer(field), exists=True)

    def if_field_absent(self: Ops, key: Data, field: str) -> Ops:
        """Requires that the key is absent, or that its value is JSON without this member."""
        return self._require("key", key, field=_pointer(field), exists=False)

    def if_count(
        self: Ops, prefix: Data, *, start: _Omissible[Data] = OMITTED, end: _Omissible[Data] = OMITTED, min: _Omissible[int] = OMITTED,
        max: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Requires that a range has at least min keys, at most max, or both; each is 0 to 1,000.

        A range is the keys with a prefix, from start (inclusive) to end (exclusive). Both are whole keys, which begin with the
        prefix. The prefix, or that of the client, must contain a complete {tag}. A transaction may have 16 ranges.
        """
        bounds = _bounds(self._client._prefix, prefix, *_strict_bounds(start, end))
        return self._add_condition({**bounds, "count": _given(min=min, max=max)})

    def if_lock(self: Ops, lock: Lock) -> Ops:
        """Requires that the lock is still held. Otherwise a LockLostError is raised, here or by the commit."""
        if not isinstance(lock, Lock):
            raise TypeError(f"lock is of type {type(lock).__name__}: pass what Client.lock has returned, once it is acquired")
        lock.check()
        full, prefix = _full(lock._client._prefix, lock.name), self._client._prefix
        if not full.startswith(prefix):
            raise InvalidRequestError(f"{_quoted('lock', lock.name)}: it lies outside the prefix of this client")
        return self._require("lock", full[len(prefix) :], token=lock.token)

    def put(
        self: Ops, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None,
    ) -> Ops:
        """Stores a value. Without ttl or keep_ttl the key does not expire."""
        fields: Dict[str, Any] = {}
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        if keep_ttl:
            fields["keepttl"] = True
        if content_type is not None:
            fields.update(_json_field("content_type", content_type, "content_type"))
        return self._do("put", key, _bytes(value, "value"), fields)

    def put_json(self: Ops, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False) -> Ops:
        """Stores a dict, a list or any other value as JSON, with the content type application/json. A datetime needs a time zone."""
        return self.put(key, _json_forms(value, "value")[0], ttl=ttl, keep_ttl=keep_ttl, content_type="application/json")

    def delete(self: Ops, key: Data) -> Ops:
        """Deletes a key. It succeeds even if the key is absent."""
        return self._do("delete", key, None, {})

    def delete_range(
        self: Ops, prefix: Data, *, start: _Omissible[Data] = OMITTED, end: _Omissible[Data] = OMITTED, limit: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Deletes the first keys of a range (see if_count), or all. Without limit, more than 1,000 fail the transaction.

        It cannot follow a write in the range. In a Tx, later reads in the range fail, except those of keys that were written since.
        """
        start, end = _strict_bounds(start, end)
        fields = {**_bounds(self._client._prefix, prefix, start, end), **_given(limit=limit)}
        return self._append(_Op("delete", None, None, fields, _Range(prefix, start, end)))

    def add(
        self: Ops, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED,
    ) -> Ops:
        """Adds to the number in a key; an absent key counts as 0, and gets the ttl.

        If the sum would be less than min or more than max, the whole transaction fails with a ConditionFailedError.

        With field, a JSON Pointer such as "/stock", it adds to that member of a JSON value, and takes no ttl. An absent member counts
        as 0, but the key and the object that holds the member must exist.
        """
        fields: Dict[str, Any] = {**_integers(by=by, **_given(min=min, max=max)), **_field_member(field)}
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        return self._do("add", key, None, fields)

    def patch(self: Ops, key: Data, patch: Document) -> Ops:
        """Applies a JSON Merge Patch (RFC 7396): None removes a member, a dict is merged, and any other value replaces the member.

        If the key is absent or is not a JSON object, the whole transaction fails. It keeps its TTL and its content type.

        It fails too if a dict with only numeric keys would replace a list, since a patch cannot change one element: send the whole list.
        """
        return self._do("patch", key, None, {"json": _document(patch, "patch")})

    def append(
        self: Ops, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None,
    ) -> Ops:
        """Adds an entry to the journal key, which must contain a {tag}. Entries are numbered from 1, in the order of commits.

        ttl and content_type apply to the entry. A dict is stored as JSON, and can get more members. include maps up to 16 names to
        keys with the journal's tag: each member gets the JSON value of its key, as the earlier operations have left it, or null.
        stamp names a member that gets the time of the node, such as "2026-05-04T09:30:00.123Z".
        """
        fields: Dict[str, Any] = {}
        if not isinstance(value, (str, bytes, bytearray, memoryview)):
            fields["json"] = _document(value, "value")
        elif include is None and stamp is None:
            fields.update(_json_field("value", value, "value"))
        else:
            raise InvalidRequestError(f"{_quoted('append', key)}: include and stamp add members to a JSON object: pass the value as a dict")
        if include is not None:
            fields["include"] = self._included(include)
        if stamp is not None:
            fields["stamp"] = _utf8(stamp, "stamp")
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        if content_type is not None:
            fields.update(_json_field("content_type", content_type, "content_type"))
        return self._do("append", key, None, fields)

    def _included(self, include: Mapping[str, Data]) -> Dict[str, str]:
        if not isinstance(include, Mapping):
            raise TypeError(f"include is of type {type(include).__name__}: pass a dict from the names of members to keys")
        return {_utf8(name, "name"): _utf8(_full(self._client._prefix, key), "included key") for name, key in include.items()}

    def touch(self: Ops, key: Data, ttl: Optional[Seconds] = None) -> Ops:
        """Gives an existing key a new ttl, or none. If the key is absent, the whole transaction fails."""
        return self._do("touch", key, None, {} if ttl is None else {"ttl": _ttl(ttl)})

    def _require(self: Ops, name: str, key: Data, **test: Any) -> Ops:
        raw = _bytes(key, name)  # an empty one stays so, and is refused
        return self._add_condition({**_json_field(name, raw and self._client._prefix + raw, name), **test})

    def _add_condition(self: Ops, condition: Dict[str, Any]) -> Ops:
        self._if.append(condition)
        return self

    def _do(self: Ops, kind: str, key: Data, value: Optional[bytes], fields: Dict[str, Any]) -> Ops:
        return self._append(_Op(kind, _bytes(key, "key"), value, fields))

    def _append(self: Ops, op: _Op) -> Ops:
        (self._then if self._else is None else self._else).append(op)
        return self

    def _run(self, op: str, idempotency_key: Optional[str], timeout: Optional[Seconds], reserve: float = 0.0, reservation: str = "") -> TxnResult:
        prefix = self._client._prefix
        body: Dict[str, Any] = {"if": self._if, "then": [o.json(prefix) for o in self._then]}
        if self._else is not None:
            body["else"] = [o.json(prefix) for o in self._else]
        if self._managed:
            body["managed"] = True
        headers = {"Content-Type": "application/json"}
        if reservation:
            headers["Ringkv-Reservation"] = reservation
        write = idempotency_key is not None or any(o.kind not in ("get", "list") for o in self._then + (self._else or []))
        if idempotency_key is None and write and self._client._exactly_once:
            idempotency_key = _new_idempotency_key(self._client, (self._then or self._else or [])[0].subject(prefix))
        if idempotency_key is not None:
            headers["Idempotency-Key"] = _idempotency_header(prefix, idempotency_key)
        raw = json.dumps(body, ensure_ascii=False, separators=(",", ":")).encode()
        request = _Request(op, "POST", "/v1/txn", raw, headers, write, not write or "Idempotency-Key" in headers)
        request.idempotency_key = idempotency_key or ""
        request.timed, request.reserve = write, reserve
        answer = self._client._send(request, timeout)
        result = answer.json()
        succeeded = result["branch"] == "then"
        ops = self._then if succeeded else self._else or []
        items = [o.item(r) for o, r in zip(ops, result["results"])]
        listed = {
            i: [Item(_short(prefix, found), _from_json(found, "value") or b"", found["version"]) for found in r["items"]]
            for i, r in enumerate(result["results"]) if "items" in r
        }
        deleted = {i: r["deleted"] for i, r in enumerate(result["results"]) if "deleted" in r}
        return TxnResult(succeeded, answer.replayed, items, bool(result.get("results_truncated")), listed, deleted)


def _field_member(field: _Omissible[str]) -> Dict[str, str]:
    return {name: _pointer(pointer) for name, pointer in _given(field=field).items()}


class Txn(_Operations):
    """A transaction whose conditions and operations are known in advance. Nothing happens before commit.

    kv.txn().if_exists("acct/2").add("acct/1", -100, min=0).add("acct/2", 100).commit()
    """

    def get(self, key: Data) -> Txn:
        """Reads a key, after the operations before this one."""
        return self._do("get", key, None, {})

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100, keys_only: bool = False) -> Txn:
        """Reads the first keys of a range (see if_count), up to 1,000. It cannot follow an operation that writes in the range."""
        bounds = _bounds(self._client._prefix, prefix, start, end)
        return self._append(_Op("list", None, None, {**bounds, "limit": limit, "keys_only": keys_only}))

    def otherwise(self) -> Txn:
        """The operations that follow take place if a condition does not hold. commit then succeeds in both cases."""
        self._else = self._else or []
        return self

    @_hooked("transact")
    def commit(self, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None) -> TxnResult:
        """Does all of it or nothing, and returns a result for each operation.

        With the same idempotency_key, the same transaction happens once in 24 hours, whoever commits it; a
        ConditionFailedError is replayed too. So take a new key for each attempt that a person makes.
        """
        return self._run("transaction", idempotency_key, timeout)


def _conditional(client: _Requester, key: Data, version: _Omissible[int], absent: bool, exists: bool) -> Txn:
    """Returns a transaction with the conditions of a write of one key."""
    txn = Txn(client)
    if given := _given(if_version=version):
        txn.if_version(key, given["if_version"])
    if absent:
        txn.if_absent(key)
    if exists:
        txn.if_exists(key)
    return txn
