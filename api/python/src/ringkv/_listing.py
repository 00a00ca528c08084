"""Lists a range of keys page by page."""

from __future__ import annotations

import urllib.parse
from typing import TYPE_CHECKING, Any, Dict, Iterator, List, Optional

from ._encoding import Data, Seconds, _bytes, _from_json, _quoted, _short
from ._errors import UnavailableError
from ._hook import _hooked
from ._messages import _Answer, _Request
from ._values import Item

if TYPE_CHECKING:
    from ._client import Client


class _Listing:
    """One call of Client.list, which documents the arguments. It sends a request only for next_page."""

    def __init__(
        self, client: Client, prefix: Data, start: Data, end: Data, limit: Optional[int], keys_only: bool, reverse: bool, snapshot: bool,
        delimiter: Data,
    ) -> None:
        bounds = {"start": _bytes(start, "start"), "end": _bytes(end, "end")}
        own = client._prefix
        query = {"prefix": own + _bytes(prefix, "prefix"), **{name: key and own + key for name, key in bounds.items()}}
        switches = {"keys_only": b"true" if keys_only else b"", "reverse": b"true" if reverse else b""}
        self._params = {name: value for name, value in {**query, **switches, "delimiter": _bytes(delimiter, "delimiter")}.items() if value}
        if snapshot:
            self._params["consistency"] = b"snapshot"
        self._client, self._prefix, self._reverse, self._snapshot = client, prefix, reverse, snapshot
        self._op = _quoted("list", prefix)
        self._wanted = limit  # The caller wants so many further items, or all of them if this is None.
        self.ended = limit is not None and limit <= 0

    def next_page(self, timeout: Optional[Seconds]) -> List[Item]:
        """Returns the next items. A page may be empty although the listing has not ended."""
        size = 1000 if self._snapshot else 500
        self._params["limit"] = b"%d" % (size if self._wanted is None else min(self._wanted, size))
        page = self._request_page(timeout)
        items: List[Item] = []
        for item in self._items(page):
            if self._wanted is not None and len(items) >= self._wanted:  # a limit may be math.inf, which no slice takes
                break
            items.append(item)
        if self._wanted is not None:
            self._wanted -= len(items)
        self._params = {"cursor": (page.get("next_cursor") or "").encode()}
        self.ended = self._wanted == 0 or not self._params["cursor"]
        return items

    def _items(self, page: Dict[str, Any]) -> Iterator[Item]:
        found = page["items"]
        folded = [{"key" + form: key, "version": 0} for form in ("", "_b64") for key in page.get("prefixes" + form, ())]
        if folded:
            found = sorted(found + folded, key=lambda fields: _from_json(fields, "key") or b"", reverse=self._reverse)
        for fields in found:
            key, ttl = _short(self._client._prefix, fields), fields.get("ttl_ms")
            if key:
                value, version = _from_json(fields, "value") or b"", fields["version"]
                yield Item(key, value, version, None if ttl is None else ttl / 1000, folded=not version)

    @_hooked("list", "self._prefix")
    def _request_page(self, timeout: Optional[Seconds]) -> Any:
        """Returns the JSON of a page. That of a snapshot has all items that are wanted, because a next page would have another time."""
        request = _Request(self._op, "GET", "/v1/kv?" + urllib.parse.urlencode(self._params), slow=self._snapshot)
        page = self._client._send(request, timeout).json()
        if self._snapshot and page.get("next_cursor") and (self._wanted is None or len(page["items"]) < self._wanted):
            return {"items": self._stream_items(timeout)}
        return page

    def _stream_items(self, timeout: Optional[Seconds]) -> List[Any]:
        """Returns all items of the listing, by one request."""
        target = "/v1/kv?" + urllib.parse.urlencode({name: value for name, value in self._params.items() if name != "limit"})
        answer = self._client._send(_Request(self._op, "GET", target, headers={"Accept": "application/x-ndjson"}, slow=True), timeout)
        lines = [_Answer(answer.status, answer.headers, line).json() for line in answer.body.splitlines()]
        if not lines or lines.pop() != {"end": True, "count": len(lines)}:
            raise UnavailableError(f"{self._op}: the stream was cut")
        return lines
