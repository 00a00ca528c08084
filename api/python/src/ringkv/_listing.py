"""Lists a range of keys page by page."""

from __future__ import annotations

import math
import urllib.parse
from typing import Any, Dict, Iterator, List, Optional

from ._answer import _Answer
from ._encoding import Data, Seconds, _bytes, _from_json, _quoted, _short
from ._errors import InvalidRequestError, UnavailableError
from ._hook import _hooked
from ._protocols import _Requester
from ._request import _Request
from ._values import Item

_PAGE, _LARGEST_PAGE = 500, 1000  # A request asks for so many keys.


def _page_items(prefix: bytes, found: List[Dict[str, Any]]) -> Iterator[Item]:
    """Yields the items of a page as a client with this prefix names them. The key that is the prefix alone has no name there."""
    for fields in found:
        key, ttl = _short(prefix, fields), fields.get("ttl_ms")
        if key:
            value, version = _from_json(fields, "value") or b"", fields["version"]
            yield Item(key, value, version, None if ttl is None else ttl / 1000, fields.get("content_type"), folded=not version)


class _Listing:
    """One call of Client.list, which documents the arguments. It sends a request only for next_page."""

    def __init__(
        self, client: _Requester, prefix: Data, start: Data, end: Data, limit: Optional[int], keys_only: bool, reverse: bool,
        snapshot: bool, delimiter: Data,
    ) -> None:
        if limit is not None and limit < 0:
            raise InvalidRequestError(f"limit is {limit}: pass an int that is not negative, or None for no limit")
        params = {"prefix": client._prefix + _bytes(prefix, "prefix"), "delimiter": _bytes(delimiter, "delimiter")}
        for name, bound in (("start", start), ("end", end)):
            if key := _bytes(bound, name):
                params[name] = client._prefix + key
        for name, is_set in (("keys_only", keys_only), ("reverse", reverse)):
            if is_set:
                params[name] = b"true"
        self._params = {name: value for name, value in params.items() if value}
        if snapshot:
            self._params["consistency"] = b"snapshot"
        self._client, self._prefix, self._reverse, self._snapshot = client, prefix, reverse, snapshot
        self._op = _quoted("list", prefix)
        self._wanted = math.inf if limit is None else limit  # The caller wants so many further items.
        self.ended = self._wanted <= 0

    def next_page(self, timeout: Optional[Seconds]) -> List[Item]:
        """Returns the next items. A page may be empty although the listing has not ended."""
        self._params["limit"] = b"%d" % min(self._wanted, _LARGEST_PAGE if self._snapshot else _PAGE)
        page = self._request_page(timeout)
        items = list(self._items(page))
        if len(items) > self._wanted:
            del items[int(self._wanted) :]
        self._wanted -= len(items)
        cursor = page.get("next_cursor") or ""
        self._params = {"cursor": cursor.encode()}
        self.ended = self._wanted < 1 or not cursor
        return items

    def _items(self, page: Dict[str, Any]) -> Iterator[Item]:
        found = page["items"]
        folded = [{"key" + form: key, "version": 0} for form in ("", "_b64") for key in page.get("prefixes" + form, ())]
        if folded:
            found = sorted(found + folded, key=lambda fields: _from_json(fields, "key") or b"", reverse=self._reverse)
        return _page_items(self._client._prefix, found)

    @_hooked("list", "self._prefix")
    def _request_page(self, timeout: Optional[Seconds]) -> Any:
        """Returns the JSON of a page. A snapshot must come from one request, because a second page would have another point in time."""
        request = _Request(self._op, "GET", "/v1/kv?" + urllib.parse.urlencode(self._params), slow=self._snapshot)
        page = self._client._send(request, timeout).json()
        if self._snapshot and page.get("next_cursor") and len(page["items"]) < self._wanted:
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
