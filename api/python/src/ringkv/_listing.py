"""Lists a range of keys page by page."""

from __future__ import annotations

import math
import urllib.parse
from typing import Any, Dict, Iterator, List, Optional, Sequence

from ._answer import _Answer
from ._encoding import Data, Seconds, _bytes, _from_json, _json_field, _quoted, _short
from ._errors import InvalidRequestError, UnavailableError
from ._fields import _json_texts
from ._filters import Filter, OnMisfits, _filter_members, _post_selection
from ._hook import _hooked
from ._misfits import _Misfits
from ._protocols import _Requester
from ._request import _Request
from ._values import Item

_PAGE, _LARGEST_PAGE = 500, 1000  # A request asks for so many keys.
_LONG_PAGE = 8000  # A later page of a long listing may have so many keys, which costs the nodes less for each.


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
        snapshot: bool, delimiter: Data, where: Sequence[Filter], on_misfits: OnMisfits,
    ) -> None:
        if limit is not None and limit < 0:
            raise InvalidRequestError(f"limit is {limit}: pass an int that is not negative, or None for no limit")
        keys = {"prefix": client._prefix + _bytes(prefix, "prefix"), "delimiter": _bytes(delimiter, "delimiter")}
        for name, bound in (("start", start), ("end", end)):
            if key := _bytes(bound, name):
                keys[name] = client._prefix + key
        self._filter = _filter_members(where, on_misfits)
        if self._filter and client._prefix and keys["prefix"] == client._prefix:
            keys.setdefault("start", client._prefix + b"\0")  # The key that is the prefix alone must not count as a misfit.
        params = {**keys, "keys_only": bool(keys_only), "reverse": bool(reverse), "consistency": "snapshot" if snapshot else ""}
        self._params: Dict[str, Any] = {name: value for name, value in params.items() if value}  # Only keys are bytes.
        self._misfits_fail = on_misfits == "fail"
        self._client, self._prefix, self._reverse, self._snapshot = client, prefix, reverse, snapshot
        self._op = _quoted("list", prefix)
        self._wanted = math.inf if limit is None else limit  # The caller wants so many further items.
        self._taken = 0  # The caller has got so many items.
        self.misfits = _Misfits(self._op, client._prefix)
        self.cursor = ""  # It continues after the last page.
        self.ended = self._wanted <= 0

    def continue_at(self, cursor: str) -> None:
        """Continues after a page of a listing with the same arguments. The cursor "" changes nothing."""
        self.cursor = cursor
        if cursor:
            self._params = {"cursor": cursor}

    def next_page(self, timeout: Optional[Seconds], size: Optional[int] = None) -> List[Item]:
        """Returns the next items, at most size. A page may be empty although the listing has not ended."""
        self._params["limit"] = int(min(self._wanted, _LARGEST_PAGE if self._snapshot else size or _PAGE))
        is_long = size is None and self._taken >= _LARGEST_PAGE and self._wanted >= _LONG_PAGE
        page = self._request_page({"Ringkv-Long-Page": "true"} if is_long else {}, timeout)
        self.misfits.add(page)
        if self._misfits_fail and "misfits" in page:  # Only a stream has them then.
            raise self.misfits.error()
        items = list(self._items(page))
        if len(items) > self._wanted:
            del items[int(self._wanted) :]
        self._wanted -= len(items)
        self._taken += len(items)
        self.continue_at(page.get("next_cursor") or "")
        self.ended = self._wanted < 1 or not self.cursor
        return items

    def _items(self, page: Dict[str, Any]) -> Iterator[Item]:
        found = page["items"]
        folded = [{"key" + form: key, "version": 0} for form in ("", "_b64") for key in page.get("prefixes" + form, ())]
        if folded:
            found = sorted(found + folded, key=lambda fields: _from_json(fields, "key") or b"", reverse=self._reverse)
        return _page_items(self._client._prefix, found)

    @_hooked("list", "self._prefix")
    def _request_page(self, headers: Dict[str, str], timeout: Optional[Seconds]) -> Any:
        """Returns the JSON of a page. A snapshot must come from one request, because a second page would have another point in time."""
        page = self._request(self._params, headers, timeout).json()
        if self._snapshot and page.get("next_cursor") and len(page["items"]) < self._wanted:
            return self._stream(timeout)
        return page

    def _stream(self, timeout: Optional[Seconds]) -> Dict[str, Any]:
        """Returns the whole listing as one page, by one request."""
        limited = "where" in self._filter and self._wanted <= _LARGEST_PAGE  # Even a small page may be short then.
        params = {name: value for name, value in self._params.items() if name != "limit" or limited}
        self._filter.pop("on_misfits", None)  # A node could fail a stream only by cutting it, without a reason.
        answer = self._request(params, {"Accept": "application/x-ndjson"}, timeout)
        lines = [_Answer(answer.status, answer.headers, line).json() for line in answer.body.splitlines()]
        last = lines.pop() if lines else {}
        if last.get("end") is not True or last.get("count") != len(lines):
            raise UnavailableError(f"{self._op}: the stream was cut")
        return {**last, "items": lines}

    def _request(self, params: Dict[str, Any], headers: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
        """Only a listing with a filter uses POST, because nodes of 0.9.0 lack that route."""
        if not self._filter:
            query = urllib.parse.urlencode({name: "true" if value is True else value for name, value in params.items()})
            return self._client._send(_Request(self._op, "GET", "/v1/kv?" + query, headers=headers, slow=self._snapshot), timeout)
        members = dict(self._filter)
        for name, value in params.items():
            members.update(_json_texts(_json_field(name, value, name) if isinstance(value, bytes) else {name: value}))
        request = _Request(self._op, "POST", "/v1/list", headers=headers, timed=not self._snapshot, slow=True)
        return _post_selection(self._client, request, members, timeout)
