"""Reads the entries of a journal in order."""

from __future__ import annotations

import functools
import threading
import time
from typing import List, Optional, Tuple, Union

from ._encoding import Data, Seconds, _bytes, _entry_key, _entry_number, _seconds
from ._errors import Error, UnavailableError
from ._hook import _hooked
from ._journal import _Journal
from ._journal_errors import JournalChangedError, TrimmedError
from ._protocols import _Reader
from ._values import Entry, Position
from ._watch import Watch

_POLL = 5.0  # how often a follower reads its journal if no watch wakes it
_ROUND_ENTRIES, _ROUND_BYTES = 500, 4 << 20  # a follower stops reading when it has so many entries, or bytes of them


class Follower:
    """The entries of a journal, in order and without gaps: iterate over it, or call poll. One thread at a time may use it.

    with kv.follow("ledger/{7}", after=stored_position) as entries:
        for entry in entries:
            handle(entry.json(), entry.position)

    It lists the entries, and a watch only wakes it, so it survives a pause of any length. It raises a TrimmedError if the next entry
    is gone, and a JournalChangedError if entries that it has read were replaced.

    To handle each entry exactly once, store its position in the transaction of its effect, on the condition of the old position. Keep
    the last entry that was handled when you trim the journal, or a restore can go unnoticed.

    Each read of the journal reaches the client's hook as a call "follow". Waiting does not.
    """

    position: Optional[Position]  # of the last entry that was returned; before the first, the one that was given

    def __init__(
        self, client: _Reader, key: Data, after: Union[Position, Data, None], timeout: Optional[Seconds], page: int = 0, op: str = "follow",
    ) -> None:
        self._journal = _Journal(client, op, key, None)
        self._page_size = page or _ROUND_ENTRIES  # at least 2, because a listing begins with the entry at position
        self._client, self._key, self._op = client, self._journal.key, self._journal.op
        start = None if after is None else Position.parse(str(after) if isinstance(after, Position) else after)
        self.position = None if start == Position(0, 0) else start
        self._origin: Optional[Position] = None  # stands in for a position of None: it lies before the entry that is due first
        self._entries: List[Entry] = []  # read but not returned yet, the next one last
        self._error: Optional[Error] = None  # is raised after them
        self._behind = True  # the journal has more, so the next read need not wait
        self._gap = (0, 0)  # if the last read had one: the number that it lacked, and the highest one that it saw
        self._count = 0  # The counter had this number at the last read.
        self._counter_version = 0  # changes up to this version need not wake it
        self._read_at = self._watch_at = 0.0  # when the next read, and the next attempt to watch, are due
        self._watch: Optional[Watch] = None
        self._closed = threading.Event()
        until = time.monotonic() + client._limit(timeout)
        self._read(timeout)
        while not self._at():  # a later poll would skip what is deleted until then
            self._read(until - time.monotonic())

    def __enter__(self) -> Follower:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def __iter__(self) -> Follower:
        return self

    def __next__(self) -> Entry:
        entry = self.poll()
        if entry is None:
            raise StopIteration
        return entry

    def close(self) -> None:
        """Stops following. Any thread may call it; an iteration ends then."""
        self._closed.set()
        self._disconnect()

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[Entry]:
        """Waits for the next entry, at most for timeout. Returns None if there is none, or if the follower is closed.

        It reads the journal before it returns None, so poll(0) returns None only at the end. That read has the client's time limit.
        After its UnavailableError, poll may be called again. Without a timeout it waits through outages.
        """
        until = float("inf") if timeout is None else time.monotonic() + _seconds(timeout)
        self._behind = self._behind or timeout is not None
        while not self._closed.is_set():
            if entry := self._buffered():
                return entry
            if self._error:
                self._disconnect()
                raise self._error
            if not self._behind and not self._wait(until):
                return None
            self._behind = True
            try:
                self._read(None)
            except UnavailableError:
                if timeout is not None:
                    raise
                self._closed.wait(1.0)
        return None

    def _buffered(self) -> Optional[Entry]:
        """Returns the next entry if it has been read already. It never blocks."""
        if not self._entries:
            return None
        self.position = self._entries[-1].position
        return self._entries.pop()

    def _page(self, timeout: Optional[Seconds] = None) -> List[Entry]:
        """Returns the next entries; none at the journal's end. _behind then says whether more may follow."""
        while not self._entries and self._behind:
            if self._error:
                raise self._error
            self._read(timeout)
        page = self._entries[::-1]
        self._entries = []
        if page:
            self.position = page[-1].position
        return page

    def _at(self) -> Optional[Position]:
        """The position that the next entry must follow; None only until the first entry that is left is known."""
        return self.position or self._origin

    @_hooked("follow", "self._key")
    def _read(self, timeout: Optional[Seconds]) -> None:
        """Reads the entries after position, and judges the journal. If it raises, it has changed nothing."""
        # The counter comes first. All entries up to it are committed, so the listing has those that still exist. A counter that
        # was read afterwards could be ahead of the listing. And it is never below an entry that was read before it.
        counter = self._client.get(self._key, timeout=timeout)
        count = self._journal.count(counter)
        found, more = self._list(timeout)
        self._counter_version, self._read_at = counter.version if counter else 0, time.monotonic() + _POLL
        self._count = count
        if more:
            self._disconnect()  # its events would only pile up
        at = self._at()
        if at and count < at.number:
            how = f"the counter is at {count}, below the position {at}: a restore or a writer has reset it"
            self._error = self._changed(at, how)
        elif at and found and found[0].number == at.number and at.version not in (0, found[0].position.version):
            version = found[0].position.version
            self._error = self._changed(at, f"the entry at position {at} has the version {version}: a restore or a writer has replaced it")
        else:
            self._take([entry for entry in found if not at or entry.number > at.number], count, more)

    def _changed(self, at: Position, how: str) -> JournalChangedError:
        error = JournalChangedError(
            f"{self._op}: {how}. If entry {at.number} was only copied, follow after {at.number}.0. "
            "Otherwise compare the journal with what the consumer has done, and choose a new position"
        )
        error.position, error._reason = at, how
        return error

    def _list(self, timeout: Optional[Seconds]) -> Tuple[List[Entry], bool]:
        """Returns some entries from the one at position on, and whether there may be more.

        The next listing begins at position again, and not at a cursor: the journal may have been restored while the caller paused.
        """
        found: List[Entry] = []
        at = self._at() or Position.START
        size, start = 0, _entry_key(self._key, max(at.number, 1))
        while True:
            listed = 0
            for item in self._client.list(self._key + b"/", start=start, end=self._key + b"/:", limit=self._page_size, timeout=timeout):
                key = _bytes(item.key, "key")
                listed, start = listed + 1, key + b"\0"
                if number := _entry_number(self._key, key):
                    found.append(Entry(Position(number, item.version), item.value))
                    size += len(item.value)
                if len(found) >= self._page_size or size >= _ROUND_BYTES and len(found) > 1:
                    return found, True
            if listed < self._page_size:
                return found, False

    def _take(self, found: List[Entry], counter: int, more: bool) -> None:
        """Queues the entries that follow position without a gap.

        A listing has every write that a read saw before it began, but of later ones any part: entry 43 without 42, for example. So an
        entry is gone only if a listing lacks it although a number at least as high was seen earlier.
        """
        lacked, seen = self._gap
        committed = max(counter, seen)  # before the listing began
        highest = max(committed, found[-1].number) if found else committed
        first = min(found[0].number, committed + 1) if found else committed + 1  # all lower ones after position are gone
        if not self._at() and (not found or found[0].number == first):  # otherwise an earlier entry may be half committed
            self._origin = Position(first - 1, 0) if first > 1 else Position.START
        at = self._at()
        wanted = at.number + 1 if at else first
        self._entries = [entry for number, entry in enumerate(found, wanted) if entry.number == number][::-1]
        wanted += len(self._entries)
        gap = len(self._entries) < len(found) or not more and wanted <= highest
        self._gap = (wanted, highest) if gap else (0, 0)
        self._behind = more or gap
        if gap and wanted == lacked and at:
            how = f"entry {wanted} was deleted or has expired, and the journal continues with entry {first}"
            self._error = error = TrimmedError(f"{self._op}: {how}. To accept the loss, follow after {first - 1}.0")
            error.first, error._reason = first, how

    def _wait(self, until: float) -> bool:
        """Waits until the journal may have changed. Returns False if the time is over first, or the follower is closed."""
        end = min(self._read_at, until)
        try:
            if not self._watch and self._watch_at <= time.monotonic() < end:
                self._watch = Watch(self._client, self._key, None, end - time.monotonic(), exact=True)
                if not self._closed.is_set():
                    return True  # an append may have preceded the watch
                self._disconnect()
            while (watch := self._watch) and time.monotonic() < end and (event := watch.poll(end - time.monotonic())):
                if event.version > self._counter_version:
                    return True
        except Error:  # polls find every entry too, only later
            self._disconnect()
            self._watch_at = time.monotonic() + _POLL
        return not self._closed.wait(max(0.0, end - time.monotonic())) and self._read_at <= until

    def _disconnect(self) -> None:
        watch, self._watch = self._watch, None
        if watch:
            watch.close()


class _EntryPages:
    """One call of Client.entries. It sends requests only for next_page."""

    def __init__(self, client: _Reader, key: Data, after: Union[Position, Data, None]) -> None:
        self._open = functools.partial(Follower, client, key, after, op="entries")
        self._follower: Optional[Follower] = None
        self._last = 0  # The counter had this number at the first read.
        self.ended = False

    def next_page(self, timeout: Optional[Seconds]) -> List[Entry]:
        if not self._follower:
            self._follower = self._open(timeout)
            self._last = self._follower._count
        page = self._follower._page(timeout)
        # If the counter has grown, the entries after _last are new. If it has not, they show that the counter is behind its journal, and
        # a further read reports that.
        rest_is_new = bool(page) and page[-1].number >= self._last and self._follower._count > self._last
        self.ended = rest_is_new or not self._follower._behind
        return page
