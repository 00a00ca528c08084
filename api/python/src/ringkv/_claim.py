"""Takes the due records of an index. The rules are those of the Go SDK."""

from __future__ import annotations

import copy
import random
import time
from datetime import datetime, timedelta, timezone
from typing import Any, List, Optional, Protocol, Sequence, Tuple

from ._closings import _Closings
from ._encoding import _LONGEST_TTL, OMITTED, Seconds, _quoted, _seconds
from ._errors import ConditionFailedError, ConflictError, InvalidRequestError, OutcomeUnknownError, UnavailableError
from ._fields import Operand, _require_list
from ._hook import _hooked
from ._indexes import _INDEXES, _IndexClient, _send_to_indexes
from ._listing import _LARGEST_PAGE
from ._misfits import _Misfits
from ._query import _Query
from ._request import _Request
from ._txn import Txn
from ._values import Item

# A dispatcher draws from a page of the oldest due records. A longer page loses fewer races, but makes the order less strict. So the page
# doubles after a loss, and otherwise shrinks by an eighth.
_SHORTEST_CLAIM_PAGE = 32
_CLAIMS_OF_PAGE = 10  # Others claim from the same page, so it soon becomes stale. It serves for at most so many claims.
_CLAIM_PAGE_LIFE = 1.0  # It also serves for at most so many seconds.
_CLAIM_REST = 0.25  # A dispatcher that has found too little work rests for so many seconds on average.
_LONGEST_CLAIM_REST = 1.0  # The rest grows with the page, because losses on short pages mean that there are more dispatchers than jobs.


class _ClaimClient(_IndexClient, Protocol):
    _closings: _Closings


class _Dispatcher:
    """One call of Client.claim, which documents the arguments. It sends requests only in attempt, and its caller does the resting."""

    def __init__(self, client: _ClaimClient, index: str, equal: Sequence[Operand], lease: Seconds) -> None:
        self._op = _quoted("claim", index)
        _require_list(equal, "equal", '["ready"], with values for the fields before the time')
        if not 0.001 <= _seconds(lease) <= _LONGEST_TTL:
            raise InvalidRequestError(f"{self._op}: lease is {_seconds(lease):g}: pass 0.001 to {_LONGEST_TTL:,} seconds")
        # An idempotency key would store a copy of each claimed record for a day. If a response is lost, the lease expires instead.
        self._client = copy.copy(client)
        self._client._exactly_once = False
        self._index = index
        self._equal = list(equal)
        self._lease = timedelta(seconds=_seconds(lease))
        self._closings = client._closings.count
        self._index_id = ""  # The last page came from this index.
        self._steps: List[str] = []  # These names lead to its time in a record.
        self._size = _SHORTEST_CLAIM_PAGE  # The next page has this size.
        self._drawn: List[Item] = []  # These records of the last page have not been tried.
        self._drawn_at = 0.0
        self._short = False  # The last page had all due records.
        self.misfits = _Misfits(self._op, client._prefix)  # The last page has reported these.
        self.rest = 0.0  # The caller must rest for so many seconds before the next attempt.

    @property
    def ended(self) -> bool:
        return self._client._closings.count > self._closings

    def attempt(self, timeout: Optional[Seconds]) -> Optional[Item]:
        """Tries to claim one record. It raises only errors that no retry can fix."""
        self.rest = 0.0
        try:
            with self._client._closings.ending_retries(self._closings):
                return self._draw_and_take(timeout)
        except (UnavailableError, OutcomeUnknownError, ConflictError):
            if not self._client._cluster.met and not self.ended:  # The addresses may be wrong.
                raise
        self._give_up_page(rests=True)
        return None

    def _give_up_page(self, rests: bool) -> None:
        self._drawn = []
        mean = min(_CLAIM_REST * self._size / _SHORTEST_CLAIM_PAGE, _LONGEST_CLAIM_REST)
        self.rest = random.uniform(0.5, 1.5) * mean if rests else 0.0

    def _draw_and_take(self, timeout: Optional[Seconds]) -> Optional[Item]:
        if not self._drawn or time.monotonic() - self._drawn_at > _CLAIM_PAGE_LIFE:
            self._draw(timeout)
        if not self._drawn:
            self._give_up_page(rests=True)
            return None
        try:
            return self._take(self._drawn.pop(), timeout)
        except ConditionFailedError as e:
            if any(failure.section != "if" for failure in e.failed):  # The patch itself has failed, and would fail again.
                raise
        self._size = min(2 * self._size, _LARGEST_PAGE)
        self._give_up_page(rests=self._short)
        return None

    def _draw(self, timeout: Optional[Seconds]) -> None:
        """Reads a page, and chooses the records to try."""
        if not self._steps:
            self._find_field(timeout)
        now = datetime.now(timezone.utc)
        query = _Query(self._client, self._index, self._equal, OMITTED, now, False, (), None, False, self._size, True, None)
        page, cursor = self._read(query, timeout)
        self.misfits = query.misfits
        self._drawn = random.SystemRandom().sample(page, min(len(page), _CLAIMS_OF_PAGE))  # Programs may seed random alike.
        self._drawn_at = time.monotonic()
        self._short = cursor is None
        self._size = max(self._size - self._size // 8, _SHORTEST_CLAIM_PAGE)

    def _read(self, query: _Query, timeout: Optional[Seconds]) -> Tuple[List[Item], Optional[str]]:
        """Reads a page. If the name stands for another index than before, it forgets the field and returns no records."""
        page, cursor = query.one_page(timeout)
        if query.index_id in ("", self._index_id):
            return page, cursor
        self._index_id = query.index_id
        self._steps = []
        return [], cursor

    @_hooked("claim")
    def _find_field(self, timeout: Optional[Seconds]) -> None:
        """It queries first, because only the error of a query says why an index is missing."""
        query = _Query(self._client, self._index, (), OMITTED, OMITTED, False, (), None, False, 1, True, None)
        self._read(query, timeout)
        indexes = _send_to_indexes(self._client, _Request(self._op, "GET", _INDEXES), timeout).json()["indexes"]
        every = next((index["fields"] for index in indexes if index["name"] == query._stored_name), None)
        if not every:
            raise UnavailableError(f"{self._op}: the node does not list the index yet")
        fields = every[len(self._equal) :]
        if not fields or fields[0]["type"] != "time":
            found = f"equal has {len(self._equal)} values, and the fields are " + ", ".join(f"{f['field']}:{f['type']}" for f in every)
            raise InvalidRequestError(f"{self._op}: the field after those in equal must have the type time, but {found}")
        self._steps = [step.replace("~1", "/").replace("~0", "~") for step in fields[0]["field"].split("/")[1:]]

    def _take(self, due: Item, timeout: Optional[Seconds]) -> Item:
        """Begins a lease. Its end has six digits after the second, because Python 3.9 parses only three or six."""
        patch: Any = (datetime.now(timezone.utc) + self._lease).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        for name in reversed(self._steps):
            patch = {name: patch}
        return self._commit(due.key, Txn(self._client).if_version(due.key, due.version).patch(due.key, patch).get(due.key), timeout)

    @_hooked("patch", "key")
    def _commit(self, key: str, txn: Txn, timeout: Optional[Seconds]) -> Item:
        return txn._run(_quoted("claim", key), None, timeout)[-1]
