"""Creates, drops and lists indexes."""

from __future__ import annotations

import json
import logging
import math
import re
import threading
import time
from typing import Any, Dict, List, Optional, Protocol, Sequence, Set

from ._answer import _Answer
from ._encoding import Data, Seconds, _bytes, _from_json, _json_field, _quoted, _seconds, _text, _utf8
from ._errors import Error, IndexExistsError, IndexNotFoundError, InvalidRequestError, UnavailableError
from ._protocols import _Requester
from ._request import _Request
from ._values import IndexStatus

_FIELD_TYPES = ("text", "number", "time", "boolean")


def _index_target(name: str) -> str:
    """Returns the path of an index. A valid name needs no escapes, and cannot lead to another route."""
    if not isinstance(name, str):
        raise TypeError(f"the index name is of type {type(name).__name__}: pass a str")
    if not re.fullmatch("[A-Za-z][A-Za-z0-9_.-]{0,63}", name):
        raise InvalidRequestError(f'index name {name!r:.80}: use 1 to 64 letters, digits, "-", "_" or ".", and begin with a letter')
    return "/v1/indexes/" + name


def _parse_field(short: str) -> Dict[str, str]:
    """Parses a field such as "/created:time". The text after the last colon is the type only if it names one."""
    if not isinstance(short, str):
        raise TypeError(f'a field is of type {type(short).__name__}: pass a JSON Pointer with an optional type, such as "/due:time"')
    short = _utf8(short, "field")
    pointer, colon, kind = short.rpartition(":")
    if colon and kind in _FIELD_TYPES:
        return {"field": pointer, "type": kind}
    return {"field": short, "type": "text"}


def _short_field(field: Dict[str, str]) -> str:
    """Is the inverse of _parse_field."""
    return field["field"] if _parse_field(field["field"]) == field else f"{field['field']}:{field['type']}"


def _send_to_indexes(client: _Requester, request: _Request, timeout: Optional[Seconds]) -> _Answer:
    """Sends a request below /v1/indexes.

    A node may wait for other nodes or for a transaction, and then names them in its error. So the client listens as long as for a write.
    """
    request.timed = request.slow = True
    return client._send(request, timeout)


def _request_page(client: _Requester, name: str, body: str, timeout: Optional[Seconds]) -> Any:
    """Sends the JSON text of a query, and returns its page."""
    request = _Request(_quoted("query", name), "POST", _index_target(name) + "/query", body.encode(), {"Content-Type": "application/json"})
    return _send_to_indexes(client, request, timeout).json()


def _require_no_prefix(client: _Requester, op: str) -> None:
    if client._prefix:
        raise InvalidRequestError(f"{op}: a client with a prefix can only query indexes: use the client that with_prefix was called on")


def _drop_index(client: _Requester, name: str, timeout: Optional[Seconds]) -> None:
    target = _index_target(name)
    op = _quoted("drop_index", name)
    _require_no_prefix(client, op)
    _send_to_indexes(client, _Request(op, "DELETE", target, write=True), timeout)


def _list_indexes(client: _Requester, op: str, timeout: Optional[Seconds]) -> List[IndexStatus]:
    _require_no_prefix(client, op)
    answer = _send_to_indexes(client, _Request(op, "GET", "/v1/indexes"), timeout)
    return [_index_status(index) for index in answer.json()["indexes"]]


def _index_status(index: Dict[str, Any]) -> IndexStatus:
    prefix = _text(_from_json(index, "prefix") or b"")
    fields = [_short_field(field) for field in index["fields"]]
    return IndexStatus(index["name"], prefix, fields, index.get("bytes", 0), index.get("building", {}), index.get("misfits", 0))


class _IndexClient(_Requester, Protocol):
    _creations: Set[_Creation]  # Closing the client ends the waits of these calls.


class _Creation:
    """One call of Client.create_index, which documents the arguments."""

    def __init__(self, client: _IndexClient, name: str, timeout: Optional[Seconds]) -> None:
        self._client, self._name = client, name
        self._target = _index_target(name)
        self._op = _quoted("create_index", name)
        self._deadline = math.inf if timeout is None else time.monotonic() + _seconds(timeout)
        self.closed = threading.Event()  # Client.close sets it.

    def run(self, prefix: Data, fields: Sequence[str], all_keys: bool) -> IndexStatus:
        _require_no_prefix(self._client, self._op)
        if not _bytes(prefix, "prefix") and not all_keys:
            raise InvalidRequestError(f'{self._op}: the prefix is empty: pass one such as "orders/", or all_keys=True to index every key')
        if prefix and all_keys:
            raise InvalidRequestError(f'{self._op}: all_keys=True covers every key: pass "" as the prefix, or leave all_keys out')
        if not isinstance(fields, (list, tuple)):
            raise TypeError(f'fields is of type {type(fields).__name__}: pass a list, such as ["/seller", "/created:time"]')
        definition: Dict[str, Any] = {**_json_field("prefix", prefix, "prefix"), "fields": [_parse_field(field) for field in fields]}
        for short in fields:
            if ":" in short and _parse_field(short)["field"] == short:
                warning = "%s: %r is a text field with a colon in its name. The types are %s. If you mean that name, add :text"
                logging.getLogger("ringkv").warning(warning, self._op, short, ", ".join(_FIELD_TYPES))
        self._client._creations.add(self)
        try:
            return self._wait_until_ready(self._put_for_all_keys(definition) if all_keys else self._put(definition))
        finally:
            self._client._creations.discard(self)

    def _put(self, definition: Dict[str, Any]) -> IndexStatus:
        request = _Request(self._op, "PUT", self._target, json.dumps(definition).encode(), {"Content-Type": "application/json"}, write=True)
        return _index_status(_send_to_indexes(self._client, request, self._left()).json())

    def _put_for_all_keys(self, definition: Dict[str, Any]) -> IndexStatus:
        try:
            return self._put({**definition, "all_keys": True})
        except InvalidRequestError as e:
            if e._where != "/all_keys":
                raise
        return self._put(definition)  # A node of 0.9.0 does not know that member, and takes the empty prefix instead.

    def _left(self) -> Optional[float]:
        """Returns the timeout of the next request. None stands for that of the client."""
        return None if self._deadline == math.inf else self._deadline - time.monotonic()

    def _wait_until_ready(self, created: IndexStatus) -> IndexStatus:
        pause = 0.025
        try:
            while not (status := self._poll(created)) or not status.ready:
                if self.closed.wait(min(pause, self._deadline - time.monotonic())):
                    raise self._unfinished("the client was closed")
                if time.monotonic() >= self._deadline:
                    raise self._unfinished("the timeout has passed")
                pause = min(2 * pause, 1.0)
        except Error as e:
            e._committed = True
            raise
        return status

    def _unfinished(self, reason: str) -> Error:
        error = UnavailableError(f"{self._op}: the index is not ready, and {reason}. The build goes on, and another call resumes the wait")
        error.code = "index_building"
        return error

    def _poll(self, created: IndexStatus) -> Optional[IndexStatus]:
        """Returns the state of the index, or None if the node that answers has not heard of it yet.

        The last poll may exceed the deadline by a second. With less time, its error would blame the nodes for a build that is merely slow.
        """
        left = self._left()
        timeout = None if left is None else max(left, 1.0)
        status = next((s for s in _list_indexes(self._client, self._op, timeout) if s.name == self._name), None)
        if status is None:
            self._check_not_dropped(timeout)
        elif (status.prefix, status.fields) != (created.prefix, created.fields):
            raise IndexExistsError(f"{self._op}: the index was dropped meanwhile, and created again with another definition")
        return status

    def _check_not_dropped(self, timeout: Optional[float]) -> None:
        """A node that reaches no leader lists only the indexes that it knows. But it never answers a query with index_not_found."""
        try:
            _request_page(self._client, self._name, '{"limit":1,"keys_only":true}', timeout)
        except IndexNotFoundError:
            raise IndexNotFoundError(f"{self._op}: the index was dropped meanwhile") from None
        except Error:
            pass  # The index may be building, or the token may not read it. The next poll reports an outage.
