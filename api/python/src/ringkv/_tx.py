"""Transactions that run a function, and run it again after a conflict."""

from __future__ import annotations

import time
from typing import Any, Callable, Dict, Iterable, List, Optional, Sequence, Set

from ._encoding import OMITTED, Data, T, _OCTETS, _bytes, _entry_key, _entry_number, _has_tag, _key_list, _quoted, _text
from ._errors import AccessDeniedError, ConditionFailedError, ConflictError, Error, InvalidRequestError
from ._functions import _refuse_coroutine, _refuse_generator_over
from ._hook import _batched, _hooked
from ._runs import _ReservedKey, _Runs, _Stale, _TxClient
from ._txn import Txn, _Op, _Operations, _Range
from ._values import Item, TxnResult


class Tx(_Operations):
    """One run of a function that Client.run_transaction calls. Its writes happen when the function has returned.

    From then on it refuses writes and conditions with a RuntimeError, because nothing would commit them.
    """

    _client: _TxClient

    def __init__(self, client: _TxClient, runs: _Runs) -> None:
        super().__init__(client)
        self._deadline = runs.deadline
        self._runs = runs
        self._result: Optional[TxnResult] = None  # of its commit
        self._stale: Optional[_Stale] = None  # why check has failed: the function runs again, even if it has caught that error
        self._read: Dict[bytes, Optional[Item]] = {}
        self._unconfirmed = False  # an item in _read has come with a reservation, so it may be outdated
        self._listed = Txn(client)  # has the conditions that list adds
        self._prefixes: List[bytes] = []  # of the calls of list
        self._refused_read = False  # a read has come too late, even if the function has caught that error
        self._finished = False  # the function has returned or raised

    @_hooked("txn get", "key")
    def get(self, key: Data) -> Optional[Item]:
        """Returns a key as this transaction has left it (with version 0) or read it, or as it is now; None if it is absent."""
        raw = _bytes(key, "key")
        if any(_entry_number(journal, raw) for journal in self._journals()):  # it may be the new entry
            raise self._read_too_late(raw, "append")
        for op in reversed(self._then):
            if op.cleared and raw in op.cleared:
                raise self._read_too_late(raw, "delete_range")
            if op.key == raw and op.kind in ("add", "patch", "append"):
                raise self._read_too_late(raw, op.kind)
            if op.key == raw and op.kind != "touch":
                return None if op.value is None else Item(_text(raw), op.value, 0)
        if raw not in self._read:
            self._runs.before_get(raw)
        if raw in (reserved := self._runs.items):
            self._unconfirmed = True
            self._read.setdefault(raw, reserved[raw])
        if raw not in self._read:
            # The tasks of an AsyncTx may read a key at the same time. All get the first result, which is the one that the commit checks.
            self._read.setdefault(raw, self._client.get(raw, timeout=self._left()))
        return self._read[raw]

    @_hooked("txn get many")
    def get_many(self, keys: Iterable[Data]) -> List[Optional[Item]]:
        """Returns the keys as get would, in their order, but without TTLs and content types. One request reads all that are not known yet."""
        names = _key_list(keys)
        _batched("txn get many", len(names))
        known = {*self._read, *self._runs.items, *(op.key for op in self._then if op.kind != "touch")}
        unknown = [name for name in dict.fromkeys(names) if name not in known]
        if unknown:
            self._runs.before_read(unknown)
            for name, item in zip(unknown, self._client._snapshot(unknown, self._left())):
                self._read.setdefault(name, item)
        return [self.get(name) for name in names]

    @_hooked("txn check")
    def check(self) -> None:
        """Verifies that everything read so far existed at one point in time. If not, it raises, and the function runs again.

        run_transaction checks before it returns, so call this only before work that must not see inconsistent values.
        """
        try:
            self._send([], [])
        except _Stale as e:
            self._stale = e
            raise

    @_hooked("txn list", "prefix")
    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100) -> List[Item]:
        """Returns the first keys of a range (see if_count), up to 1,000, with the writes of this transaction (with version 0).

        The transaction runs again if a key in the range changes, disappears or appears before the commit. If limit keys are
        returned, keys after the last one do not matter. Each key takes one of the commit's 1,024 conditions and operations.
        """
        wanted = _Range(prefix, start, end)
        head, low, high = wanted.prefix, wanted.start, wanted.end
        if not _has_tag(self._client._prefix + head):
            raise InvalidRequestError(f"{_quoted('list', prefix)}: the prefix of a range must contain a complete {{tag}}")
        if not 1 <= limit <= 1000:
            raise InvalidRequestError(f"{_quoted('list', prefix)}: the limit of a range must be from 1 to 1,000")
        if any(wanted.overlaps(_Range(journal + b"/", _entry_key(journal, 1), journal + b"/:")) for journal in self._journals()):
            raise self._read_too_late(head, "append")
        if any(op.cleared and wanted.overlaps(op.cleared) for op in self._then):
            raise self._read_too_late(head, "delete_range")
        written = {op.key: op for op in self._then if op.key and op.kind != "touch" and op.key in wanted}  # the last write of each key
        deleted = {key for key, op in written.items() if op.kind == "delete"}
        self._runs.before_read([head])
        self._prefixes.append(head)
        page = self._client.list(head, start=low, end=high, limit=limit + len(deleted), timeout=self._left())
        stored = {_bytes(item.key, "key"): item for item in page}
        keys = sorted({*stored, *written} - deleted)[:limit]
        if len(keys) == limit:
            high = keys[-1] + b"\0"
            stored = {key: item for key, item in stored.items() if key < high}
        items = [self.get(key) if key in written else stored[key] for key in keys]
        for key, item in stored.items():
            first = self._read.setdefault(key, item)
            if first is None or first.version != item.version:
                self._listed.if_version(key, item.version)  # beside the condition of the first read, so the commit fails
        # Versions are never reused, so they show that each key is unchanged, and the count then shows that there is no other.
        self._listed.if_count(head, start=low or OMITTED, end=high or OMITTED, min=len(stored), max=len(stored))
        return [item for item in items if item]

    def _replace(self, key: Data, old: Optional[Item], new: Optional[Data]) -> None:
        """Writes the result of the function of Client.update."""
        if new is not None:
            kind = old.content_type if old else None
            if old and old.content_encoding:  # nodes store it as the last parameter of the media type
                kind = f'{kind or _OCTETS}; ringkv-content-encoding="{old.content_encoding}"'
            self.put(key, new, keep_ttl=True, content_type=None if kind == _OCTETS else kind)
        elif old is not None:
            self.delete(key)

    def _add_condition(self, condition: Dict[str, Any]) -> Tx:
        self._check_running()
        return super()._add_condition(condition)

    def _append(self, op: _Op) -> Tx:
        self._check_running()
        return super()._append(op)

    def _check_running(self) -> None:
        if self._finished:
            raise RuntimeError("the function of this transaction has ended, so nothing would commit this: use tx only inside that function")

    def _read_too_late(self, key: bytes, kind: str) -> ValueError:
        self._refused_read = True
        article = "an" if kind in ("add", "append") else "a"
        return ValueError(f"{_text(key)!r} is read after {article} {kind}: its value is known only after the commit. Read it first")

    def _journals(self) -> Set[bytes]:
        """The journals that this run appends to."""
        return {op.key for op in self._then if op.key and op.kind == "append"}

    def _left(self) -> float:
        return max(min(self._deadline - time.monotonic(), self._runs.limit), 0.0)

    def _attempt(self, fn: Callable[[Tx], T]) -> T:
        """Runs fn once, and commits. Raises _Stale if something has changed that it has read, whatever fn has made of it."""
        try:
            result = fn(self)
        except Exception as raised:  # perhaps only because it has read keys at different points in time
            self._check_reads(raised)
            raise
        finally:
            self._finished = True
        _refuse_coroutine(result, "the function of a transaction")
        _refuse_generator_over(self, result)
        self._commit()
        return result

    def _check_reads(self, raised: Exception) -> None:
        """Returns if the function has raised its exception after consistent reads."""
        try:
            self._send([], [])
        except Error as failed:
            failed.args = (f"the reads that led to {raised!r} could not be checked: {failed}",)
            raise failed from raised

    def _commit(self) -> None:
        self._runs.before_use(op.key for op in self._then)
        try:
            self._result = self._send(self._if, self._then, self._runs.reservation if self._then else "")
        except (InvalidRequestError, AccessDeniedError) as refused:  # The node has not looked at the conditions.
            if self._unconfirmed:
                self._check_reads(refused)
            raise

    def _keys_to_reserve(self, stale: _Stale) -> List[_ReservedKey]:
        """Returns what the next run should reserve.

        That includes the keys that it only writes. Otherwise two holders could each wait for a key that the other has reserved. A key that
        it only reads may be one that all transactions read, so that counts only if it has changed.
        """
        keys = [*stale.lost, *(op.key for op in self._then if op.key)]
        return [_ReservedKey("prefix", prefix) for prefix in self._prefixes] + [_ReservedKey("key", key) for key in keys]

    def _send(self, conditions: Sequence[Dict[str, Any]], writes: Sequence[_Op], reservation: str = "") -> Optional[TxnResult]:
        """Commits writes if nothing has changed that was read; otherwise it raises _Stale. Returns None if that needs no request."""
        if self._stale:
            raise self._stale
        confirmed = not self._read or len(self._read) == 1 and not self._unconfirmed
        if not writes and not conditions and not self._listed._if and confirmed:
            return None
        txn = Tx(self._client, self._runs)
        txn._if += self._listed._if
        for key, item in self._read.copy().items():  # the read of a canceled task may still add one
            txn.if_version(key, item.version if item else 0)
        reads = len(txn._if)
        txn._if += conditions
        txn._then += writes
        if not self._runs.before_commit() and writes:
            raise _Stale("others were faster")
        try:
            result = txn._run("transaction", None, self._left(), self._runs.reserve, reservation)
        except ConflictError as e:
            raise _Stale(str(e)) from None
        except ConditionFailedError as e:
            self._runs.note_ended(reservation)
            lost = [_bytes(failure.key, "key") for failure in e.failed if failure.section == "if" and failure.index < reads]
            if lost:
                raise _Stale(str(e), [key for key in lost if key]) from None
            raise
        self._runs.note_ended(reservation)
        return result


def _run_transaction(client: _TxClient, fn: Callable[[Tx], T], limit: float) -> T:
    """See Client.run_transaction."""
    runs = _Runs(client, limit)
    try:
        while True:
            runs.begin()
            tx = Tx(client, runs)
            try:
                return tx._attempt(fn)
            except _Stale as e:
                stale = e
            finally:
                runs.release()
            time.sleep(runs.pause_after(stale))
            runs.await_slot(stale.lost, create=True)
            runs.reserve_for_next_run(tx._keys_to_reserve(stale))
    finally:
        runs.end()
