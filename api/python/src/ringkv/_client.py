"""The blocking client."""

from __future__ import annotations

import copy
import inspect
import re
import threading
from datetime import datetime, timedelta
from typing import Any, Callable, ContextManager, Dict, Iterable, Iterator, List, Mapping, Optional, Sequence, Set, Union

from ._answer import _Answer
from ._batches import _delete_prefix, _get_each, _many
from ._closings import _Closings
from ._cluster import _Cluster
from ._contention import _Contention
from ._credentials import _Credentials
from ._deadlines import _PARTING
from ._encoding import (
    OMITTED, Data, Document, Seconds, T, _Omissible, _all, _bytes, _given, _integers, _key_list, _path, _quoted, _seconds, _text,
)
from ._ephemeral import Ephemeral
from ._errors import ConditionFailedError, Error, InvalidRequestError
from ._filters import Filter, OnMisfits
from ._follower import Follower, _EntryPages
from ._functions import _refuse_coroutine, _require_plain
from ._group import _list_groups
from ._group_worker import _Worker
from ._hook import Call, _background, _batched, _hooked, _is_generator
from ._index_calls import _IndexCalls
from ._index_names import _IndexNames
from ._indexes import _Creation
from ._journal import _Journal, _point_in_time
from ._listing import _Listing
from ._lock import Lock
from ._outcomes import Written
from ._put import _put
from ._request import _Request
from ._retention import _Retention
from ._sender import _Sender
from ._totals import _count
from ._tx import Tx, _run_transaction
from ._txn import Txn, _conditional
from ._update_calls import _UpdateCalls
from ._values import ConsumerGroup, DeleteJournalResult, Entry, GroupEntry, Item, JournalProblem, Position, TrimResult
from ._watch import Watch


class Client(_IndexCalls, _UpdateCalls):
    """Reads and writes the keys of one cluster. Make one for the whole program: all threads may use it.

    nodes are any nodes of the cluster, as "host:port"; the client asks the next one when one does not answer, and learns
    the others by itself. Without nodes it uses RINGKV_NODES, a list with commas, or else the ones that "ringkv dev" starts on
    this machine.

    The client's cluster is that of the first of nodes that answers. The client skips an address that leads to another program or
    cluster. It follows another cluster only if none of nodes answers for its own, as after a rebuild.

    With direct, the client learns no nodes, and asks those that are named in their order. Set it behind a load balancer, or
    wherever the nodes' own addresses cannot be reached.

    A cluster with a secret needs ca, the file that "ringkv ca" writes, and a token or a token_file. Their defaults are
    RINGKV_CA, RINGKV_TOKEN and RINGKV_TOKEN_FILE. Without a ca, the authorities of the system are trusted. Both files are
    read again when the token or a node's certificate is refused, so tokens and the secret can be replaced while the program runs.
    A missing permission counts as a refusal too. With both token and token_file, the client begins with the token. White space around a
    token is ignored.

    timeout is the time limit for each call with all its retries; most methods take another one.

    Each write leaves a record for 24 hours, by which a retry is recognised. It has some hundred bytes, and all values that the request
    has read. With exactly_once=False a write leaves none, and is faster. Then a write whose answer is lost raises an
    OutcomeUnknownError, unless it has an idempotency_key.

    name tells this program from others with the same token or address, in "ringkv top", the dashboard and the log of slow requests. It
    has up to 64 visible ASCII characters, without spaces.

    hook, for tracing and metrics, takes a Call and returns a context manager. Each call that may send requests runs inside it, once,
    however many requests and retries it needs. Each page of a list or a query is a call, and so is each read of a journal. The loop
    over them, waiting for the events of a watch, and background work such as the renewal of locks, do not reach the hook.
    """

    def __init__(
        self, *nodes: str, ca: Optional[str] = None, token: Optional[str] = None, token_file: Optional[str] = None,
        timeout: Seconds = 30.0, exactly_once: bool = True, direct: bool = False, name: str = "",
        hook: Optional[Callable[[Call], ContextManager[object]]] = None,
    ) -> None:
        if not isinstance(name, str) or not re.fullmatch("[!-~]{0,64}", name):
            raise ValueError(f"name {name!r:.80}: use up to 64 visible ASCII characters, without spaces")
        if hook is not None and not callable(hook):
            raise TypeError(f"hook is of type {type(hook).__name__}: pass a function that takes a Call and returns a context manager")
        if _is_generator(hook) or inspect.iscoroutinefunction(hook):
            raise TypeError("hook returns no context manager: write it with def, not async def, and with @contextlib.contextmanager")
        self._name, self._hook = name, hook
        self._timeout, self._exactly_once = _seconds(timeout), exactly_once
        self._cluster = _Cluster(nodes, _Credentials(ca, token, token_file), direct, name)
        self._sender = _Sender(self._cluster)
        self._ephemerals: Set[Ephemeral] = set()  # that are not closed
        self._waits: Set[Lock] = set()  # that a thread waits for
        self._workers: Set[_Worker] = set()  # of the calls of consume that run
        self._creations: Set[_Creation] = set()  # These calls of create_index are running.
        self._refusing: Optional[Set[str]] = None  # only in the client of a _many: the nodes to ask last
        self._contention = _Contention()  # shared with the clients of with_prefix
        self._index_names = _IndexNames()  # shared with them too
        self._closings = _Closings()  # shared with them too
        self._prefix = b""

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def close(self) -> None:
        """Deletes ephemeral keys, closes idle connections, and stops consume, claim, update_all and all waiting for locks and builds.

        Watches and held locks stay.
        """
        self._closings.add()
        for creation in list(self._creations):
            creation.closed.set()
        for worker in list(self._workers):
            worker.ended.set()
        for lock in list(self._waits):
            lock._end_wait()
        for key in list(self._ephemerals):
            try:
                key.close(timeout=_PARTING)
            except Error:
                pass  # the ttl ends it
        self._cluster.close()

    def with_prefix(self, prefix: Data) -> Client:
        """Returns a client that is confined to the keys and locks with this prefix, and names them without it.

        That holds for calls, listings, watches, transactions and errors. Its idempotency keys and the names of its indexes are its own
        too. It guards against mistakes; only an access token for the prefix guards against the program itself. Both clients share their
        connections, and close of either closes both.

        The prefix must not be empty, since that would confine nothing. If a prefix is optional, use this client when there is none.
        """
        if not _bytes(prefix, "prefix"):
            raise InvalidRequestError('with_prefix: the prefix is empty: pass one such as "shop/", or use this client for all its keys')
        confined = copy.copy(self)
        confined._prefix = self._prefix + _bytes(prefix, "prefix")
        return confined

    # Keys

    @_hooked("get", "key")
    def get(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> Optional[Item]:
        """Returns the key as it is now, None if it is absent. With stale, the answer may be old, but needs no majority."""
        answer = self._read("get", key, stale, {}, timeout)
        if answer.status == 404:
            return None
        ttl = answer.headers.get("ringkv-ttl-ms")
        return Item(
            _text(_bytes(key, "key")), answer.body, answer.version(), int(ttl) / 1000 if ttl else None,
            _text(answer.headers.get("content-type", "").encode("latin-1")) or None,  # the header's own bytes
            answer.headers.get("content-encoding"),
        )

    @_hooked("exists", "key")
    def exists(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> bool:
        """Returns whether the key exists. Its value is not transferred."""
        answer = self._read("exists", key, stale, {"If-None-Match": "*"}, timeout)  # the errors of a HEAD would have no text
        return answer.status != 404 and answer.version() > 0

    @_hooked("get many")
    def get_many(self, keys: Iterable[Data], *, timeout: Optional[Seconds] = None) -> List[Optional[Item]]:
        """Returns what get would for each key, in their order, with few requests. Each key is read separately, not atomically."""
        names = _key_list(keys)
        _batched("get many", len(names))
        return _all(_get_each(self, names, timeout))

    @_hooked("put many")
    def put_many(
        self, values: Mapping[Any, Data], *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> List[Written]:
        """Stores a value for each key with few requests, and returns the results in their order.

        The puts are independent: some may fail while others succeed. Then one of their errors is raised, an OutcomeUnknownError
        if there is one, and its results have the Written or the Error of each. A put whose answer is lost is not retried.
        """
        if not hasattr(values, "items"):
            raise TypeError(f"values is of type {type(values).__name__}: pass a dict from keys to values")
        pairs, txn = list(values.items()), self.txn()
        _batched("put many", len(pairs))
        for key, value in pairs:
            txn.put(key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)

        def put(kv: Client, i: int, left: float) -> Written:
            return kv.put(*pairs[i], ttl=ttl, keep_ttl=keep_ttl, content_type=content_type, timeout=left)

        results = _many(self, "put_many", txn._then, lambda _, result: Written(result["version"], False), put, timeout)
        try:
            return _all(results)
        except Error as worst:
            worst.results = results
            raise

    def _read(self, op: str, key: Data, stale: bool, headers: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
        target = _path("/v1/kv/", self._prefix, key) + ("?consistency=stale" if stale else "")
        return self._send(_Request(_quoted(op, key), "GET", target, None, headers, absent="not_found"), timeout)

    @_hooked("put", "key")
    def put(
        self, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, if_version: _Omissible[int] = OMITTED, if_absent: bool = False,
        if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Stores a value. Without ttl or keep_ttl the key does not expire.

        if_version, if_absent and if_exists are conditions: if one does not hold, a ConditionFailedError is raised. Calls
        with the same idempotency_key and arguments store the value once in 24 hours.
        """
        txn = _conditional(self, key, if_version, if_absent, if_exists)
        txn.put(key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)
        return _put(txn, idempotency_key, timeout)

    @_hooked("put", "key")
    def put_json(
        self, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False, if_version: _Omissible[int] = OMITTED,
        if_absent: bool = False, if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Is put for a dict, a list or any other value, which it stores as JSON. See Txn.put_json."""
        txn = _conditional(self, key, if_version, if_absent, if_exists).put_json(key, value, ttl=ttl, keep_ttl=keep_ttl)
        return _put(txn, idempotency_key, timeout)

    @_hooked("delete", "key")
    def delete(
        self, key: Data, *, if_version: _Omissible[int] = OMITTED, if_exists: bool = False,
        idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Deletes a key. Without a condition, it succeeds even if the key is absent."""
        txn = _conditional(self, key, if_version, False, if_exists).delete(key)
        return Written(0, txn._run(_quoted("delete", key), idempotency_key, timeout).replayed)

    @_hooked("delete prefix", "prefix")
    def delete_prefix(self, prefix: Data, *, timeout: Optional[Seconds] = None) -> int:
        """Deletes the keys with a prefix, and returns how many of them are gone. timeout is for each thousand keys.

        It is not atomic: after an error, some keys are deleted and others not. A key that somebody writes meanwhile may stay. The
        prefix must not be empty, so that a variable without a value does not delete everything.

        If the prefix has a journal's counter or a key of a consumer group, it raises a ProtectedError before it deletes anything.

        While a node has other clients, it rests four times as long as it deletes.
        """
        return _delete_prefix(self, prefix, timeout)

    @_hooked("touch", "key")
    def touch(
        self, key: Data, ttl: Optional[Seconds] = None, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> bool:
        """Gives a key a new ttl, or none, and leaves its value alone. Returns False if the key is absent."""
        try:
            self.txn().touch(key, ttl)._run(_quoted("touch", key), idempotency_key, timeout)
            return True
        except ConditionFailedError:
            return False

    @_hooked("add", "key")
    def add(
        self, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> int:
        """Adds to the number in a key, or in a field of its JSON value, and returns the sum. Arguments as for Txn.add."""
        txn = self.txn().add(key, by, min=min, max=max, ttl=ttl, field=field)
        return txn._run(_quoted("add", key), idempotency_key, timeout)[0].number

    @_hooked("patch", "key")
    def patch(
        self, key: Data, patch: Document, *, if_version: _Omissible[int] = OMITTED, idempotency_key: Optional[str] = None,
        version_only: bool = False, timeout: Optional[Seconds] = None,
    ) -> Item:
        """Changes members of a JSON object as Txn.patch does, and returns the new document.

        The cluster keeps that copy of the document for 24 hours, to answer a retry. With version_only it keeps none, and the result has
        the new version and the value b"".

        If the key is absent, a ConditionFailedError with the version 0 is raised.
        """
        txn = _conditional(self, key, if_version, False, False).patch(key, patch)
        if not version_only:
            txn.get(key)
        return txn._run(_quoted("patch", key), idempotency_key, timeout)[-1]

    @_hooked("append", "key")
    def append(
        self, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Position:
        """Adds an entry to a journal, and returns its position. Arguments as for Txn.append."""
        txn = self.txn().append(key, value, ttl=ttl, content_type=content_type, include=include, stamp=stamp)
        counter = txn._run(_quoted("append", key), idempotency_key, timeout)[0]
        return Position(counter.number, counter.version)

    @_hooked("put ephemeral", "key")
    def put_ephemeral(self, key: Data, value: Data, *, ttl: Seconds = 30.0, timeout: Optional[Seconds] = None) -> Ephemeral:
        """Creates a key that lives as long as this client, for example to announce a service.

        close of the result or of the client deletes it. If the process dies, it expires after ttl, which is at least 0.1 s. With
        10 s or more, the key outlives the loss of a node. A ConditionFailedError says that the key exists, perhaps from a process
        that died less than ttl ago.
        """
        return Ephemeral(self, key, value, _seconds(ttl), self._limit(timeout))

    def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, snapshot: bool = False, delimiter: Data = "", where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]:
        """Yields the keys with a prefix in byte order, from start (inclusive) to end (exclusive), at most limit.

        start and end are whole keys. A bound that lacks the prefix is refused, and so is a start above end.

        It asks for them page by page; timeout is for each. Even one page may show half of a transaction. With snapshot all keys are
        as of one point in time: it reads the whole range into memory unless one page contains them, and may delay writes to it
        by 200 ms, or by up to 2 s between distant nodes.

        delimiter folds keys, as directories do with "/": all keys that contain it after the prefix, and are equal up to it, become one
        item with folded set. It excludes snapshot and where.

        where has filters, which select by the fields of JSON values. on_misfits is as in totals, but its default is "report".
        """
        listing = _Listing(self, prefix, start, end, limit, keys_only, reverse, snapshot, delimiter, where, on_misfits)
        while not listing.ended:
            items = listing.next_page(timeout)
            listing.misfits.warn(listing.ended)
            yield from items

    @_hooked("count", "prefix")
    def count(self, prefix: Data = "", *, timeout: Optional[Seconds] = None) -> int:
        """Returns the number of keys with a prefix. The nodes count them, as in totals.

        If the nodes are too old for that, or need longer than timeout or a minute, it lists the keys. timeout is then for each page.
        """
        return _count(self, prefix, timeout)

    # Transactions

    def txn(self) -> Txn:
        """Returns an empty transaction, for conditions and operations that are known in advance."""
        return Txn(self)

    def _snapshot(self, keys: Sequence[Data], timeout: Optional[Seconds]) -> List[Optional[Item]]:
        """Reads keys as of one point in time."""
        txn = Txn(self)
        for key in keys:
            txn.get(key)
        result = txn._run("transaction", None, timeout)
        return [result.get(i) for i in range(len(keys))]

    @_hooked("txn")
    def run_transaction(self, fn: Callable[[Tx], T], *, timeout: Optional[Seconds] = None) -> T:
        """Runs a function that reads, decides and writes, as one transaction, and returns what it returns.

        Its writes are committed when it returns, if nothing that it has read has changed meanwhile. Otherwise nothing is
        written, and it runs again; so it must have no other effects. Before that, its keys are reserved, so that other
        writers wait until it has committed. A ConflictError is raised if its turn has not come until the time was over.

        If it raises, nothing is written. Its exception is passed on only if its reads were consistent; otherwise it runs again.
        If they cannot be checked, the Error of the check is raised, with the function's exception as its __cause__.

        An async def function, or one with yield, is refused with a TypeError. AsyncClient takes the former.
        """
        _require_plain(fn, "the function of a transaction")
        return _run_transaction(self, fn, self._limit(timeout))

    @_hooked("update", "key")
    def update(
        self, key: Data, fn: Callable[[Optional[Item]], Optional[Data]], *, timeout: Optional[Seconds] = None
    ) -> None:
        """Replaces a value by what fn makes of it. fn gets None if the key is absent, and returns None to delete it.

        fn runs again if somebody else has changed the key meanwhile. The key keeps its TTL, content type and content encoding.
        """
        _require_plain(fn, "the function of update")

        def change(tx: Tx) -> None:
            old = tx.get(key)
            tx._replace(key, old, _refuse_coroutine(fn(old), "the function of update"))

        self.run_transaction(change, timeout=timeout)

    # Locks and watches

    def lock(
        self, name: Data, *, ttl: Seconds = 30.0, wait: Optional[Seconds] = None, owner: Optional[str] = None
    ) -> Lock:
        """Returns a lock, not acquired yet: use it in a with statement, or call acquire. Both wait for it, at most for wait.

        It is renewed by a thread while it is held, and expires a ttl after the process exits. With 10 s or more, it
        outlives the loss of a node. owner tells others who has it; the default is the host and the process id.
        """
        return Lock(self, name, ttl, wait, owner)

    @_hooked("watch", "prefix")
    def watch(
        self,
        prefix: Data = "",
        *,
        key: _Omissible[Data] = OMITTED,
        initial: bool = False,
        cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Watch:
        """Watches the keys with a prefix, or exactly one key: iterate over the result.

        It has every change that is committed after this call has returned, or after the event with this cursor. timeout
        is only for the start.

        With initial it begins with the current state: an event "reset", the keys as changes, and "ready".
        Apply them in their order; a key may recur, even with an older version. The state comes again if its stream breaks,
        and in place of a CursorTooOldError. With a cursor that is recent enough, the first event is "ready".

        Events before "ready" have the cursor "initial", which implies initial. An empty cursor is like none.
        """
        if cursor is not None and not isinstance(cursor, str):
            raise TypeError(f"cursor is of type {type(cursor).__name__}: pass the cursor of an event or of a watch, a str")
        if key is OMITTED:
            return Watch(self, prefix, cursor, timeout, initial=initial)
        if prefix or not key:
            raise InvalidRequestError("watch: pass either a prefix, or a key that is not empty")
        return Watch(self, key, cursor, timeout, exact=True, initial=initial)

    # Journals

    @_hooked("follow", "key")
    def follow(self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None) -> Follower:
        """Follows a journal: iterate over the result. timeout is only for the start.

        It begins after the entry with this position, which may be given as text. Position.START requires entry 1. Without a position it
        begins at the first entry that is left now, or else at the next one that is appended.
        """
        return Follower(self, key, after, timeout)

    def entries(self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None) -> Iterator[Entry]:
        """Yields the entries that a journal has when the loop begins, and perhaps some later ones. after works as in follow.

        It ends however fast others append. It raises the errors of a Follower, and fails as other reads do if nodes are unavailable.
        timeout is for each request.
        """
        pages = _EntryPages(self, key, after)
        while not pages.ended:
            yield from pages.next_page(timeout)

    @_hooked("seek", "key")
    def seek(self, key: Data, stamp: str, since: Union[datetime, timedelta], *, timeout: Optional[Seconds] = None) -> Position:
        """Returns the position before the first entry whose stamp is at or after since, for follow; the journal's end if there is none.

        stamp names the member with the time, as in append. since is a datetime with a time zone, or an age. It bisects the entries
        that are left; timeout is for each read. Entries whose stamps are out of order may fall on either side.
        """
        journal = _Journal(self, "seek", key, timeout)
        earlier = journal.count_earlier(stamp, _point_in_time(since), journal.count(self.get(key, timeout=timeout)))
        return Position(earlier, 0) if earlier else Position.START

    @_hooked("trim", "key")
    def trim(
        self, key: Data, *, before: Optional[int] = None, keep: Optional[int] = None, older_than: Union[datetime, timedelta, None] = None,
        stamp: str = "", positions: Union[str, Iterable[str]] = (), no_consumers: bool = False, dry_run: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> TrimResult:
        """Deletes old entries of a journal. Exactly one argument says which are old.

        before: those below this number. keep: all but this many last ones. older_than, a datetime with a time zone or an age: those
        before the first entry whose member stamp is at or after that time. An entry without a readable stamp is never old: trim deletes
        the old ones before it, and then raises an InvalidRequestError.

        It finds the consumer groups of the journal. It keeps the last entry, and every entry from a group's position on; all entries if
        a group has no position. The token needs read for their positions. It raises a JournalChangedError if a position belongs to
        another history of the journal, and a ConditionFailedError while a group is being created, rolled back or deleted.

        positions and no_consumers are optional checks. It deletes nothing if a group in positions does not exist, or if one exists
        despite no_consumers.

        It deletes in steps, the oldest first; timeout is for each request. After an error, call it again. dry_run only counts.
        """
        journal = _Retention(self, "trim", key, older_than, stamp, positions, no_consumers, dry_run, timeout)
        numbers = _integers(before=before, keep=keep)
        if len(numbers) + (older_than is not None) != 1 or any(number < 1 for number in numbers.values()):
            raise InvalidRequestError(f"{journal.op}: pass exactly one of before, keep and older_than; a number must be at least 1")
        return journal.trim(before, keep)

    @_hooked("delete journal", "key")
    def delete_journal(
        self, key: Data, *, older_than: _Omissible[Union[datetime, timedelta]] = OMITTED, stamp: str = "",
        positions: Union[str, Iterable[str]] = (),
        no_consumers: bool = False, dry_run: bool = False, timeout: Optional[Seconds] = None,
    ) -> DeleteJournalResult:
        """Ends a journal, such as that of a delivered parcel. A later append begins at entry 1, and groups handle it.

        The arguments are those of trim. It keeps the journal if a group has not handled its last entry, or if an entry is not older than
        older_than. Otherwise it trims it. Then one transaction deletes the rest, with the groups' positions and problems, on the
        condition that nothing was appended. After an error, call it again. The token needs read and write for the positions too.

        If the journal was deleted in another way, and there is no older_than, it deletes the positions that are left. It refuses a
        number without entries that no append has made a counter, because that may be a balance.
        """
        age = _given(older_than=older_than).get("older_than")
        return _Retention(self, "delete journal", key, age, stamp, positions, no_consumers, dry_run, timeout).delete()

    def consume(
        self, *, journals: str, positions: str, handle: Callable[[Tx, GroupEntry], object], stop: Optional[threading.Event] = None,
        on_problem: Optional[Callable[[JournalProblem], object]] = None, effects: Union[Data, Iterable[Data], None] = None,
        from_first_left: bool = False, from_now: bool = False, concurrency: Optional[int] = None, takeover: Seconds = 15.0,
        timeout: Optional[Seconds] = None, max_lag: Optional[Seconds] = None,
    ) -> None:
        """Works in a consumer group: it calls handle(tx, entry) for each entry of its share of the journals, old and new ones.

        The journals are the keys directly below the folder journals, such as "ledger/". The folder positions, such as "points/at/",
        identifies the group, and has its keys. A group consumes one folder, and refuses another. The token needs read for the first, and
        read and write for the second. Run up to about 16 workers, in Python or Go. When one dies, the others take its journals within
        takeover.

        The writes of handle commit together with the group's position, on the condition of the old one. So each entry takes effect
        exactly once, in the order of its journal. handle may run more than once for an entry, as in run_transaction: give outside
        receivers a business id. Consecutive entries may share one tx, and the hook gets a call for each transaction.

        effects has the prefixes below which handle writes, such as ["points/sum/"]; a str is one prefix, and [] declares that it writes
        nothing. Any other write fails its entry. Without effects, restores and "ringkv group rollback" must be told them.

        The first worker creates the group. It begins at entry 1, with from_first_left at the oldest entry that is left, and with
        from_now after the last one. Later journals begin at entry 1. If there are journals, and positions or effects exist already, it
        raises instead, and only "ringkv group create" creates the group. Workers wait during a rollback, and raise after a delete.
        from_now is certain to handle an entry only if the group was active before the append.

        If handle raises an Exception, its journal waits, and retries with pauses that grow to a minute. If its next entry is missing, it
        stops until that is restored, or until "ringkv group skip". All other journals go on. on_problem gets the reason, one call at a
        time; the default is a warning to the logger "ringkv".

        A call of handle that has run for 30 s is reported as failing too. It goes on, and may still commit, unless it has exceeded a
        timeout that is given here. That also limits each request of a transaction. Threads handle concurrency journals at a time. The
        default is 8, and up to 64 further ones with such a call. Up to 32 of those may instead wait for a commit.

        The group reports to the cluster. Health warns if an entry has waited longer than max_lag, if no worker has reported for that
        long, or if a journal needs an operator. max_lag is at least takeover, and by default five minutes.

        Once it has reached the cluster, it outlasts outages. It returns when stop is set or the client is closed. It raises on
        KeyboardInterrupt, on an exception of on_problem, and on an Error that no retry can fix. In all cases it first waits for its
        running transactions, and leaves the group. It gives up a call of handle that has run for 30 s, or for a longer timeout.
        """
        worker = _Worker(
            self, journals, positions, handle, on_problem, effects, from_first_left, from_now, concurrency, takeover, timeout, max_lag,
        )
        _background(worker.run)(stop or worker.ended)

    @_hooked("groups")
    def groups(self, *, timeout: Optional[Seconds] = None) -> List[ConsumerGroup]:
        """Returns all consumer groups whose folders overlap the token's prefixes, even those without workers, ordered by positions."""
        return _list_groups(self, "groups", timeout)

    # Requests

    def _limit(self, timeout: Optional[Seconds]) -> float:
        return self._timeout if timeout is None else _seconds(timeout)

    def _send(self, request: _Request, timeout: Optional[Seconds]) -> _Answer:
        return self._sender.send(request, self._prefix, self._limit(timeout), self._refusing)
