"""Changes many records, each at most once. The rules are those of the Go SDK."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import random
import time
from typing import Iterator, List, Mapping, NamedTuple, Optional, Protocol, Sequence

from ._bulk import _Rester
from ._closings import _Closings
from ._deadlines import _TOTAL
from ._encoding import Data, Seconds, _bounds, _bytes, _entry_number, _json_field, _quoted, _text, _utf8
from ._errors import ConditionFailedError, ConflictError, Error, InvalidRequestError, MisfitsError, OutcomeUnknownError, UnavailableError
from ._exact_json import _ExactItem, _exact_text, _is_json_object
from ._fields import _json_array, _json_object, _json_texts
from ._filters import Filter, OnMisfits, _filter_members
from ._journal import _COUNTER_TYPE, _is_protected
from ._listing import _LARGEST_PAGE, _Listing
from ._misfits import _Misfits
from ._request import _Request
from ._runs import _Runs, _TxClient
from ._totals import _request_total
from ._update_progress import _UpdateProgress, _bound_after, _commit_place, _decode_progress, _identify_change
from ._values import Item, UpdateAllStatus

_MOST_UPDATED = 100  # One transaction changes at most so many records.
_LONGEST_OUTAGE = 60.0


class _UpdateClient(_TxClient, Protocol):
    _closings: _Closings


class _RecordChange(NamedTuple):
    key: bytes
    version: int
    patch: str  # It is JSON text.


class _Updater:
    """One call of Client.update_all, which documents the arguments.

    Its caller calls start. Until the change is complete, it then rests, calls read, passes the function's result for each record to add,
    and calls write. So the function never runs inside this class, and its exceptions cannot be taken for those of a request.
    """

    def __init__(
        self, client: _UpdateClient, prefix: Data, progress_key: Data, where: Sequence[Filter], on_misfits: OnMisfits, change: str,
        dry_run: bool,
    ) -> None:
        self._client = client
        self._prefix = _bytes(prefix, "prefix")
        self._key = _bytes(progress_key, "progress_key")
        self._op = _quoted("update_all", prefix)
        self._check_keys()
        self._filters = _filter_members(where, on_misfits).get("where", "[]")
        self._where = list(where)
        self._on_misfits: OnMisfits = on_misfits or "fail"
        self._dry_run = dry_run
        self._closings = client._closings.count
        self._rester = _Rester(client._cluster)

        self._at = _UpdateProgress(_identify_change(self._prefix, self._filters, _bytes(change, "change")))  # as far as this call knows
        self._first = self._at  # at the start of the call
        self._stored: Optional[bytes] = None  # The progress key had this value when this call last saw it.
        self._cursor = ""  # It continues the listing, and may lie beyond the progress, because a filtered page can be empty.
        self._count: Optional[int] = None  # So many records were left at the start.
        self._began = self._served = time.monotonic()  # _served is when the last step ended without an outage.

        self._size = _MOST_UPDATED  # The next page has this size.
        self._setbacks = 0  # So many steps in a row have failed.
        self._contended = b""  # The next step reserves this record, because it was alone in a transaction that lost.
        self._prepared = 0.0  # The last step took so many seconds before its commit, without its waits.
        self.runs = _Runs(client, 0)  # It holds the reservation of the current step. The caller must end and release it.

        self._listing: Optional[_Listing] = None  # It has read the page of the current step. It is None if that step has failed.
        self._page: List[Item] = []
        self._changes: List[_RecordChange] = []
        self._read_at = 0.0
        self._journal = b""  # This key lies above the last record that looked like an entry.
        self._is_journal = False  # It has a counter.

    def _check_keys(self) -> None:
        """Refuses arguments that would change everything, or that would change the progress itself."""
        if not self._prefix:
            raise InvalidRequestError('update_all: the prefix is empty: pass the prefix of the records, such as "orders/"')
        if not self._key:
            raise InvalidRequestError(f'{self._op}: progress_key is empty: pass a key for this change, such as "updates/add-weight"')
        if self._key.startswith(self._prefix):
            raise InvalidRequestError(f"{self._op}: {_quoted('the progress key', self._key)} lies within the prefix: pass one outside it")

    @property
    def complete(self) -> bool:
        return self._at.complete

    def status(self) -> UpdateAllStatus:
        return UpdateAllStatus(self._at.changed - self._first.changed, self._first.changed, self._first.complete)

    @property
    def misfits(self) -> _Misfits:
        """Those of the whole change, unless an earlier call has completed it."""
        misfits = _Misfits(self._op, self._client._prefix)
        if not self._first.complete:
            misfits.include(self._at.misfits, _text(self._at.misfit))
        return misfits

    def estimate(self) -> UpdateAllStatus:
        """Returns the status for on_progress."""
        passed = self._at.passed - self._first.passed
        if self.complete:
            return dataclasses.replace(self.status(), left=0, time_left=0.0)
        if self._count is None or passed <= 0:
            return self.status()
        left = max(self._count - passed, 0)
        return dataclasses.replace(self.status(), left=left, time_left=(time.monotonic() - self._began) / passed * left)

    def start(self, counts: bool, timeout: Optional[Seconds]) -> None:
        """Finds out where the change stands. With counts, it also counts the records that are left."""
        with self._client._closings.ending_retries(self._closings):
            self._load(timeout)
            self._first = self._at
            if counts and not self.complete:
                self._count_records()
        self._began = self._served = time.monotonic()

    def _count_records(self) -> None:
        members = _json_texts(_bounds(self._client._prefix, self._prefix, _bound_after(self._client._prefix, self._at.after), ""))
        members.update(_filter_members(self._where, "report"))
        with contextlib.suppress(Error):  # The change can do without an estimate.
            self._count = int(_request_total(self._client, self._op, members, _TOTAL)["groups"][0]["count"])

    def _load(self, timeout: Optional[Seconds]) -> None:
        """Reads the progress key, and goes to its position if somebody has changed it."""
        item = self._client.get(self._key, timeout=timeout)
        if (item.value if item else None) == self._stored:
            return
        subject = f"{self._op}: {_quoted('the progress key', self._key)}"
        if not item:
            remedy = "give it a filter that selects only unchanged records"
            raise InvalidRequestError(f"{subject} was deleted while the change ran. Repeating the change would begin again, so {remedy}")
        found = _decode_progress(item.value)
        if not found or found.change != self._at.change:
            remedy = "To continue a change, repeat it exactly. For a new change, pass a new progress key"
            raise InvalidRequestError(f"{subject} belongs to another change, or to other data. {remedy}")
        self._at = found
        self._cursor = ""
        self._stored = item.value

    def rest(self) -> float:
        """Returns the seconds for which the caller must rest before read."""
        pause = random.random() * min(0.002 * 2.0 ** min(self._setbacks, 10), 2.0) if self._setbacks else 0.0
        return max(self._rester.seconds(), pause)

    @contextlib.contextmanager
    def _outlasting_outages(self) -> Iterator[None]:
        """Turns an outage in the block into a setback, unless it has lasted too long or the client is closed."""
        try:
            with self._client._closings.ending_retries(self._closings):
                yield
        except (UnavailableError, OutcomeUnknownError):
            if self._client._closings.count > self._closings or time.monotonic() - self._served > _LONGEST_OUTAGE:
                raise
            self._setbacks += 1

    def read(self, timeout: Optional[Seconds]) -> List[Item]:
        """Begins a step, and returns the records for the function.

        After a setback it first reads the progress key: the last commit may have succeeded after all, or another runner may have gone on.
        """
        self._listing = None
        self._changes = []
        with self._outlasting_outages():
            if self._setbacks:
                self._load(timeout)
            if not self.complete:
                self._reserve_contended()
                listing = self._read_page(timeout)
                pending = [item for item in self._page if self._is_pending(item, listing.misfits, timeout)]
                self._listing = listing
                return [_ExactItem(i.key, i.value, i.version, i.ttl, i.content_type) for i in pending]
        return []

    def _reserve_contended(self) -> None:
        """Keeps the writers of a hot record from winning every race."""
        key, self._contended = self._contended, b""
        if key:
            self.runs = _Runs(self._client, self._client._timeout)
            self.runs.reserve_key(key, self._prepared)

    def _read_page(self, timeout: Optional[Seconds]) -> _Listing:
        """A page is longer than a transaction only if nobody is likely to write before its last commit.

        The rest of a long page is read by itself. Its misfits are known already, and the committed patches may have made further ones.
        """
        if self._rester.has_other_clients() or self._at.until:
            self._size = min(self._size, _MOST_UPDATED)
        self._read_at = time.monotonic()
        on_misfits: OnMisfits = "fail" if self._where and self._fails_at_misfits() else None
        start, end = (_bound_after(self._client._prefix, key) for key in (self._at.after, self._at.until))
        listing = _Listing(self._client, self._prefix, start, end, None, False, False, False, "", self._where, on_misfits)
        listing.continue_at(self._cursor)
        with self._rester.working():
            self._page = listing.next_page(timeout, self._size)
        return listing

    def _fails_at_misfits(self) -> bool:
        return self._on_misfits == "fail" and not self._at.until

    def _is_entry(self, key: bytes, timeout: Optional[Seconds]) -> bool:
        """Reports whether a key is the entry of a journal. Its readers would take a new version for another entry."""
        journal = key.rpartition(b"/")[0]
        if not journal or not _entry_number(journal, key):
            return False
        if journal != self._journal:  # The id of a record may have 19 digits too.
            counter = self._client.get(journal, timeout=timeout)
            self._journal = journal
            self._is_journal = bool(counter and (counter.content_type or "").startswith(_COUNTER_TYPE))
        return self._is_journal

    def _is_pending(self, item: Item, misfits: _Misfits, timeout: Optional[Seconds]) -> bool:
        """Reports whether the function must get a record. It notes or refuses a value that no patch can change."""
        if _is_protected(item) or self._is_entry(_bytes(item.key, "key"), timeout):
            return False
        if _is_json_object(item.value):
            return not self._at.covers(self._client._prefix, _bytes(item.key, "key"))
        if self._fails_at_misfits():
            remedy = 'correct or delete it, or pass on_misfits="report" to leave such values unchanged'
            error = MisfitsError(f"{self._op}: {_quoted('the value of', item.key)} is no JSON object: {remedy}")
            error.count = 1
            error.key = item.key
            raise error
        misfits.include(1, item.key)
        return False

    def add(self, item: Item, patch: object) -> None:
        """Takes the function's result for a record. It encodes that at once, because the function may reuse its dict."""
        if patch is None:
            return
        what = _quoted("the patch for", item.key)
        if not isinstance(patch, Mapping):
            raise TypeError(f'{what} is of type {type(patch).__name__}: return a dict, such as {{"status": "paid"}}, or None')
        if patch:
            self._changes.append(_RecordChange(_bytes(item.key, "key"), item.version, _utf8(_exact_text(dict(patch), what), what)))

    def write(self, timeout: Optional[Seconds]) -> bool:
        """Ends a step. Returns False after a setback."""
        self._prepared = time.monotonic() - self._read_at
        try:
            with self._outlasting_outages():
                if self._listing:
                    self._setbacks = 0 if self._write_page(self._listing, timeout) else self._setbacks + 1
                    self._served = time.monotonic()
        finally:
            self.runs.release()
        return self.complete or not self._setbacks

    def _write_page(self, listing: _Listing, timeout: Optional[Seconds]) -> bool:
        """Commits the changes of a page, and goes on to the next. If the page needs several transactions, it stops early for other clients.

        Of 64 partitions, 100 neighboring keys lie in about 50, and 100 of 1,000 that are sorted by partition in about 7.
        """
        changes = self._changes
        end = _bytes(self._page[-1].key, "key") if self._page else b""
        misfits = listing.misfits._count, _bytes(listing.misfits._key, "key")
        if len(changes) > _MOST_UPDATED:
            changes.sort(key=lambda change: _commit_place(self._client._prefix, change.key))
        while len(changes) > _MOST_UPDATED:
            part, changes = changes[:_MOST_UPDATED], changes[_MOST_UPDATED:]
            if not self._commit(part, self._at.with_misfits(*misfits).after_part(end, part[-1].key, len(part)), timeout):
                return False
            self._cursor = ""
            if self._rester.has_other_clients():
                return True
        progress = self._at.with_misfits(*misfits).after_page(end, len(self._page), len(changes), listing.ended)
        ends_long_page = self._at.until and not progress.until
        if (self._page or progress.complete) and not self._commit(changes, progress, timeout):
            return False
        self._at = progress
        self._cursor = "" if ends_long_page else listing.cursor  # That may have the bound of the long page.
        self._size = min(2 * self._size, _LARGEST_PAGE)
        return True

    def _commit(self, changes: List[_RecordChange], progress: _UpdateProgress, timeout: Optional[Seconds]) -> bool:
        """Returns False if the changes must be read again, in a shorter page."""
        if self._dry_run:
            self._at = progress
            return True
        value = progress.encode()
        request = self._transaction(changes, value)
        try:
            with self._rester.working():
                self._client._send(request, timeout)
        except (ConditionFailedError, ConflictError, InvalidRequestError) as e:
            self._shorten_page(e, changes)
            return False
        self.runs.note_ended(self.runs.reservation)
        self._at = progress
        self._stored = value
        return True

    def _transaction(self, changes: List[_RecordChange], progress: bytes) -> _Request:
        """It needs no idempotency key: of all transactions that start from the same progress, only one can commit."""
        conditions, ops = [], []
        for change in changes:
            key = _json_texts(_json_field("key", self._client._prefix + change.key, "key"))
            conditions.append(_json_object({**key, "version": str(change.version)}))
            ops.append(_json_object({"op": '"patch"', **key, "json": change.patch}))
        key = _json_field("key", self._client._prefix + self._key, "key")
        if self._stored is None:
            conditions.append(json.dumps({**key, "exists": False}))
        else:
            conditions.append(json.dumps({**key, **_json_field("value", self._stored, "value")}))
        ops.append(json.dumps({"op": "put", **key, "value": progress.decode(), "content_type": "application/json"}))
        headers = {"Content-Type": "application/json"}
        if self.runs.reservation:
            headers["Ringkv-Reservation"] = self.runs.reservation
        body = _json_object({"if": _json_array(conditions), "then": _json_array(ops)}).encode()
        return _Request(self._op, "POST", "/v1/txn", body, headers, write=True, repeat=False, timed=True)

    def _shorten_page(self, error: Error, changes: List[_RecordChange]) -> None:
        """Prepares the next step after a conflict, or after a transaction that was too large. It raises any other error."""
        if isinstance(error, ConditionFailedError) and error.failed and error.failed[0].section != "if":
            raise error
        if isinstance(error, InvalidRequestError) and (error.code != "too_large" or len(changes) <= 1):
            if error.code == "too_large" and changes:
                error.args = (f"{error} ({_quoted('the record is', changes[0].key)})",)
            raise error
        if len(changes) == 1:
            self._contended = changes[0].key
        self._size = max(min(len(self._page), _MOST_UPDATED) // 2, 1)
