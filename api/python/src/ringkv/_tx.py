"""Transactions that run a function, and run it again after a conflict."""

from __future__ import annotations

import random
import time
from dataclasses import dataclass
from typing import Any, Callable, Dict, Iterable, List, Optional, Protocol, Sequence, Set

from ._deadlines import _reserve
from ._encoding import Data, T, _OCTETS, _bytes, _entry_key, _entry_number, _has_tag, _key_list, _quoted, _text
from ._errors import ConditionFailedError, ConflictError, Error, InvalidRequestError
from ._functions import _refuse_coroutine, _refuse_generator_over
from ._hook import _attempted, _batched, _hooked
from ._protocols import _Reader
from ._txn import Txn, _Op, _Operations, _Range
from ._values import Item, TxnResult


class _TxClient(_Reader, Protocol):
    _commits: _Commits


class Tx(_Operations):
    """One run of a function that Client.run_transaction calls. Its writes happen when the function has returned.

    From then on it refuses writes and conditions with a RuntimeError, because nothing would commit them.
    """

    _client: _TxClient

    def __init__(self, client: _TxClient, deadline: float, runs: Optional[_Runs] = None) -> None:
        super().__init__(client)
        self._deadline = deadline
        self._runs = runs or _Runs(max(deadline - time.monotonic(), 0.0), client._commits)
        self._result: Optional[TxnResult] = None  # of its commit
        self._stale = ""  # why check has failed: the function runs again, even if it has caught that error
        self._read: Dict[bytes, Optional[Item]] = {}
        self._listed = Txn(client)  # has the conditions that list adds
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
            # The tasks of an AsyncTx may read a key at the same time. All get the first result, which is the one that the commit checks.
            self._read.setdefault(raw, self._client.get(raw, timeout=self._left()))
        return self._read[raw]

    @_hooked("txn get many")
    def get_many(self, keys: Iterable[Data]) -> List[Optional[Item]]:
        """Returns the keys as get would, in their order, but without TTLs and content types. One request reads all that are not known yet."""
        names = _key_list(keys)
        _batched("txn get many", len(names))
        known = {*self._read, *(op.key for op in self._then if op.kind != "touch")}
        unknown = [name for name in dict.fromkeys(names) if name not in known]
        if unknown:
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
            self._stale = str(e)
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
        self._listed.if_count(head, start=low, end=high, min=len(stored), max=len(stored))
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
        self._result = self._send(self._if, self._then)

    def _send(self, conditions: Sequence[Dict[str, Any]], writes: Sequence[_Op]) -> Optional[TxnResult]:
        """Commits writes if nothing has changed that was read; otherwise it raises _Stale. Returns None if that needs no request."""
        if self._stale:
            raise _Stale(self._stale)
        if not writes and not conditions and not self._listed._if and len(self._read) <= 1:
            return None
        txn = Tx(self._client, self._deadline, self._runs)
        txn._if += self._listed._if
        for key, item in self._read.copy().items():  # the read of a canceled task may still add one
            txn.if_version(key, item.version if item else 0)
        reads = len(txn._if)
        txn._if += conditions
        txn._then += writes
        if not self._runs.before_commit() and writes:
            raise _Stale("others were faster")
        try:
            result = txn._run("transaction", None, self._left(), self._runs.reserve)
        except ConflictError as e:
            raise _Stale(str(e)) from None
        except ConditionFailedError as e:
            if e.failed and e.failed[0].section == "if" and e.failed[0].index < reads:
                raise _Stale(str(e)) from None
            raise
        if writes:
            self._runs.committed()
        return result


@dataclass
class _Commits:
    """What a client knows of the commits of run_transaction."""

    fastest: float = 0.0  # the shortest time of one that has succeeded; 0 before the first


class _Runs:
    """Paces the runs of a transaction that loses against other writers, as the Go SDK does.

    A key takes about one commit in the time of one run, so writers that met by chance need a pause of a run or two. But runs that lose
    load the nodes, and enough of them bring the commits to a halt. That shows as a delay: the lost commit took longer than the client's
    fastest one. So the pause has a window too, which is at least 16 times the delay, and grows fourfold with each loss.
    """

    def __init__(self, limit: float, commits: Optional[_Commits] = None) -> None:
        self._started = self._committing = time.monotonic()  # of the current run, and of the last commit
        self.limit, self.deadline, self.reserve = limit, self._started + limit, _reserve(limit)
        self._late = self.deadline - self.reserve  # a later commit may be cut short, which leaves its outcome unknown
        self._commits = commits or _Commits()
        self._window = 0.0  # 0 until a run has lost
        self._count = 0

    def begin(self, client: _TxClient) -> Tx:
        """Returns the transaction for the next run."""
        self._count += 1
        _attempted(self._count)
        return Tx(client, self.deadline, self)

    def before_commit(self) -> bool:
        """Notes that a run sends its commit or check. Returns False if other writers have made the call too late for writes."""
        self._committing = time.monotonic()
        return not self._window or self._committing <= self._late

    def committed(self) -> None:
        took = time.monotonic() - self._committing
        self._commits.fastest = min(self._commits.fastest or took, took)

    def pause_after(self, stale: str) -> float:
        """Returns the pause after a run that has lost for this reason. Raises a ConflictError if there is no time for another run."""
        pause = self.next_pause()
        if pause is None:
            raise ConflictError(f"transaction: {stale.removeprefix('transaction: ')}, again and again until the time was over") from None
        return pause

    def next_pause(self) -> Optional[float]:
        """Draws the pause before the next run; None if there is no time for one."""
        now = time.monotonic()
        run = max(now - self._started, 0.001)
        if now + run > self._late:
            return None
        delay = min(now - self._committing, run) - self._commits.fastest
        self._window = min(4 * max(self._window, 4 * delay, 0.0005), 1000 * run, 30.0)
        pause = min(random.random() * min(2 * run + self._window, 30.0), 0.75 * (self._late - (now + run)))
        self._started = now + pause
        return pause


class _Stale(Exception):
    """Something has changed that a transaction has read."""
