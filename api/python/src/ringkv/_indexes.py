"""Creates, drops and lists indexes."""

from __future__ import annotations

import json
import math
import re
import threading
import time
from typing import Any, Dict, List, Optional, Protocol, Sequence, Set

from ._answer import _Answer
from ._encoding import Data, Seconds, _bytes, _from_json, _json_field, _quoted, _seconds, _text
from ._errors import Error, IndexExistsError, IndexNotFoundError, InvalidRequestError, UnavailableError
from ._fields import _parse_field, _require_list, _short_field
from ._filters import _post_selection
from ._index_names import _IndexNames, _own_name, _own_suffix
from ._protocols import _Requester
from ._request import _Request
from ._values import IndexStatus

_INDEXES = "/v1/indexes"


def _send_to_indexes(client: _Requester, request: _Request, timeout: Optional[Seconds]) -> _Answer:
    """Sends a request below /v1/indexes.

    A node may wait for other nodes or for a transaction, and then names them in its error. So the client listens as long as for a write.
    """
    request.timed = request.slow = True
    return client._send(request, timeout)


def _request_page(client: _Requester, op: str, stored: str, members: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
    """Asks the index with this stored name for a page. The members are JSON text. It listens as _send_to_indexes does."""
    return _post_selection(client, _Request(op, "POST", f"{_INDEXES}/{stored}/query", timed=True, slow=True), members, timeout)


def _drop_index(client: _Requester, name: str, timeout: Optional[Seconds]) -> None:
    target = f"{_INDEXES}/{_own_name(client._prefix, name)}"
    _send_to_indexes(client, _Request(_quoted("drop_index", name), "DELETE", target, write=True), timeout)


def _list_indexes(client: _Requester, op: str, timeout: Optional[Seconds]) -> List[IndexStatus]:
    """Returns the indexes. A client with a prefix gets only its own."""
    indexes = _send_to_indexes(client, _Request(op, "GET", _INDEXES), timeout).json()["indexes"]
    own = (_index_status(client._prefix, index) for index in indexes if index["name"].endswith(_own_suffix(client._prefix)))
    return sorted(own, key=lambda status: status.name)


def _index_status(own: bytes, index: Dict[str, Any]) -> IndexStatus:
    """Returns an index as a client whose prefix is own names it."""
    name = index["name"].removesuffix(_own_suffix(own))
    prefix = _text((_from_json(index, "prefix") or b"").removeprefix(own))
    fields = [_short_field(field) for field in index["fields"]]
    return IndexStatus(name, prefix, fields, index.get("bytes", 0), index.get("building", {}), index.get("misfits", 0))


class _IndexClient(_Requester, Protocol):
    _creations: Set[_Creation]  # Closing the client ends the waits of these calls.
    _index_names: _IndexNames


class _Creation:
    """One call of Client.create_index, which documents the arguments."""

    def __init__(self, client: _IndexClient, name: str, timeout: Optional[Seconds]) -> None:
        self._client, self._name = client, name
        self._stored_name = _own_name(client._prefix, name)
        self._op = _quoted("create_index", name)
        self._deadline = math.inf if timeout is None else time.monotonic() + _seconds(timeout)
        self.closed = threading.Event()  # Client.close sets it.

    def run(self, prefix: Data, fields: Sequence[str], optional: Sequence[str], all_keys: bool) -> IndexStatus:
        if not _bytes(prefix, "prefix") and not all_keys:
            raise InvalidRequestError(f'{self._op}: the prefix is empty: pass one such as "orders/", or all_keys=True to index every key')
        if prefix and all_keys:
            raise InvalidRequestError(f'{self._op}: all_keys=True covers every key: pass "" as the prefix, or leave all_keys out')
        _require_list(fields, "fields", '["/seller", "/created:time"]')
        whole = self._client._prefix + _bytes(prefix, "prefix")
        plain: Dict[str, Any] = {**_json_field("prefix", whole, "prefix"), "fields": [_parse_field(field) for field in fields]}
        definition: Dict[str, Any] = {**plain, "fields": self._mark_optional(plain["fields"], optional)}
        if not whole:
            definition["all_keys"] = True
        self._client._creations.add(self)
        try:
            return self._wait_until_ready(self._create(definition, plain))
        finally:
            self._client._index_names.created(self._stored_name)
            self._client._creations.discard(self)

    def _mark_optional(self, fields: List[Dict[str, str]], optional: Sequence[str]) -> List[Dict[str, Any]]:
        _require_list(optional, "optional", '["/paid"]')
        pointers = {_parse_field(short)["field"] for short in optional}
        if unknown := pointers - {field["field"] for field in fields}:
            raise InvalidRequestError(f"{self._op}: optional has {min(unknown)!r:.80}, which is not in fields: name fields of the index")
        return [{**field, "optional": True} if field["field"] in pointers else field for field in fields]

    def _create(self, definition: Dict[str, Any], plain: Dict[str, Any]) -> IndexStatus:
        """plain is the definition without all_keys and optional. A node of 0.9.0 refuses these members, and needs neither."""
        try:
            return self._put(definition)
        except InvalidRequestError as e:
            for i, given in enumerate(plain["fields"]):
                if e._where == f"/fields/{i}/field" and given["field"].startswith("/"):  # The node names only the member of the HTTP API.
                    e.args = (f"{e}. In Python, optional=[{_short_field(given)!r}] declares it optional",)
            if not re.fullmatch("/all_keys|/fields/[0-9]+/optional", e._where):
                raise
        return self._put(plain)

    def _put(self, definition: Dict[str, Any]) -> IndexStatus:
        target, body = f"{_INDEXES}/{self._stored_name}", json.dumps(definition).encode()
        request = _Request(self._op, "PUT", target, body, {"Content-Type": "application/json"}, write=True)
        return _index_status(self._client._prefix, _send_to_indexes(self._client, request, self._left()).json())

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
            _request_page(self._client, self._op, self._stored_name, {"limit": "1", "keys_only": "true"}, timeout)
        except IndexNotFoundError:
            raise IndexNotFoundError(f"{self._op}: the index was dropped meanwhile") from None
        except Error:
            pass  # The index may be building, or the token may not read it. The next poll reports an outage.
