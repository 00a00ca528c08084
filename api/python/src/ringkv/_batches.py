"""Sends independent operations on many keys in batches, and retries those that a node has refused."""

from __future__ import annotations

import copy
import itertools
import json
import random
import time
from typing import Any, Callable, Dict, Iterator, List, Mapping, Optional, Protocol, Sequence, Set, TypeVar, Union

from ._answer import _Answer, _not_ours
from ._bulk import _Rester, _as_bulk
from ._call import _Call
from ._deadlines import _SILENCE
from ._encoding import Data, Seconds, T, _all, _bytes, _from_json, _go_duration, _quoted, _text
from ._errors import ConditionFailedError, Error, InvalidRequestError, OutcomeUnknownError, ProtectedError, UnavailableError
from ._hook import _attempted
from ._journal import _is_protected
from ._protocols import _Reader, _Requester
from ._request import _Request
from ._txn import Txn, _Op
from ._values import Item

_BATCH_OPS, _BATCH_BYTES = 1024, 1_000_000  # limits of a batch: operations, and bytes of their JSON; nginx allows 1 MiB by default

_Batcher = TypeVar("_Batcher", bound="_BatchClient")


class _BatchClient(_Reader, Protocol):
    _refusing: Optional[Set[str]]  # _many sets it in a copy of the client, which then asks these nodes last.


def _get_each(
    client: _BatchClient, keys: Sequence[Data], timeout: Optional[Seconds], batched: bool = False,
) -> List[Union[Optional[Item], Error]]:
    """With batched, a key fails instead of being read alone. So the values take no more memory than one batch may return."""
    names = [_bytes(key, "key") for key in keys]

    def alone(kv: _BatchClient, i: int, left: float) -> Optional[Item]:
        if batched:
            raise InvalidRequestError("get_many: the batch has not returned this key")
        return kv.get(names[i], timeout=left)

    def item(i: int, result: Mapping[str, Any]) -> Optional[Item]:
        if "code" in result:
            return None
        ttl, content_type = result.get("ttl_ms"), _text(_from_json(result, "content_type") or b"")
        value, coding = _from_json(result, "value") or b"", result.get("content_encoding")
        return Item(_text(names[i]), value, result["version"], ttl / 1000 if ttl else None, content_type, coding)

    ops = [_Op("get", name, None, {}) for name in names]
    return _many(client, "get_many", ops, item, alone, timeout)


@_as_bulk()
def _delete_prefix(client: _BatchClient, prefix: Data, timeout: Optional[Seconds]) -> int:
    """See Client.delete_prefix. It lists the keys twice, so that it needs no memory for them."""
    if not _bytes(prefix, "prefix"):
        raise InvalidRequestError("delete_prefix: the prefix is empty")
    op = _quoted("delete_prefix", prefix)
    rester = _Rester(client._cluster)

    def pages() -> Iterator[List[Item]]:
        listing = client.list(prefix, keys_only=True, timeout=timeout)
        while True:
            rester.rest()
            with rester.working():
                page = list(itertools.islice(listing, 1000))
            if not page:
                return
            yield page

    if protected := next(filter(_is_protected, itertools.chain.from_iterable(pages())), None):
        raise ProtectedError(
            f'{op}: {protected.key!r:.80} belongs to a journal or a consumer group: first use delete_journal, or "ringkv group delete"'
        )
    gone = 0
    items: Sequence[Item]

    def delete(kv: _BatchClient, i: int, left: float) -> bool:
        key = items[i].key
        try:
            Txn(kv).if_version(key, items[i].version).delete(key)._run(_quoted("delete", key), None, left)
            return True
        except ConditionFailedError as e:
            return e.version == 0

    for items in pages():
        ops = [_Op("delete", _bytes(item.key, "key"), None, {"if_version": item.version}) for item in items]
        with rester.working():
            gone += sum(_all(_many(client, op, ops, lambda _, result: True, delete, timeout)))
    return gone


def _many(
    client: _Batcher, name: str, ops: Sequence[_Op], take: Callable[[int, Mapping[str, Any]], T],
    alone: Callable[[_Batcher, int, float], T], timeout: Optional[Seconds],
) -> List[Union[T, Error]]:
    """Runs independent operations of one kind in rounds. Each gets one attempt in a round, so none uses up the time of the others.

    take reads the result of the operation with an index. alone runs it without a batch, in the seconds that are left.
    """
    deadline, pause = time.monotonic() + client._limit(timeout), 0.025
    results: List[Union[T, Error]] = [UnavailableError(f"{name}: the time was over before all keys were sent")] * len(ops)
    sender, todo = copy.copy(client), list(range(len(ops)))
    refusing: Set[str] = set()
    sender._refusing = refusing
    rounds = itertools.count(1)
    while True:
        _attempted(next(rounds))
        began, again = time.monotonic(), []
        for i, result in list(zip(todo, _batches(sender, name, [ops[i] for i in todo], deadline))):
            try:
                if isinstance(result, Error):
                    results[i] = result
                elif result:
                    results[i] = take(i, result)
                elif time.monotonic() < deadline:
                    results[i] = alone(sender, i, deadline - time.monotonic())
            except Error as e:
                results[i] = e
            error = results[i]
            if isinstance(error, Error) and error._refusal:
                again.append(i)
                refusing.add(error.node)
        now = time.monotonic()
        if not again or now + pause + (now - began) >= deadline:  # a round that is cut short would leave its writes in doubt
            return results
        if refusing.issuperset(node.address for node in client._cluster.nodes):
            refusing.clear()
        time.sleep(random.uniform(0.5, 1) * pause)
        todo, pause = again, min(2 * pause, 1.0)


def _batches(client: _Requester, name: str, ops: Sequence[_Op], deadline: float) -> Iterator[Union[Mapping[str, Any], Error]]:
    """Sends ops in batches until the deadline, and yields the result of each: {} if it must be sent alone."""
    texts = [json.dumps(op.json(client._prefix), ensure_ascii=False, separators=(",", ":")).encode() for op in ops]
    begin = 0
    while begin < len(texts) and time.monotonic() < deadline:
        end, size = begin + 1, len(texts[begin])
        while end < min(len(texts), begin + _BATCH_OPS) and size + len(texts[end]) <= _BATCH_BYTES:
            end, size = end + 1, size + len(texts[end])
        yield from _batch(client, name, ops[begin:end], b",".join(texts[begin:end]), deadline - time.monotonic())
        begin = end


def _batch(client: _Requester, name: str, ops: Sequence[_Op], text: bytes, left: float) -> Sequence[Union[Mapping[str, Any], Error]]:
    kind = ops[0].kind
    write = kind != "get"
    # The node must answer for the other keys while one is locked or unavailable, before the client gives up the request.
    limit = min(0.8 * left, 10.0) if write else 0.8 * min(left / 2, _SILENCE)
    body = b'{"ops":[%s],"timeout":"%s"}' % (text, _go_duration(max(limit, 0.001)).encode())
    request = _Request(name, "POST", "/v1/batch", body, {"Content-Type": "application/json"}, write, kind != "put", batch=True)
    unsent: Mapping[str, Any] = {}
    try:
        answer = client._send(request, left)
    except Error as e:  # a proxy's refusal of the whole batch, or one bad key, says nothing about the others
        return [unsent if isinstance(e, InvalidRequestError) or e.code == "forbidden" else e] * len(ops)
    try:
        results = json.loads(answer.body)["results"]
    except (ValueError, KeyError, TypeError):
        results = []
    if len(results) != len(ops):
        return [OutcomeUnknownError(f"{name}: it may have happened. {_not_ours(answer)}") if write else _not_ours(answer)] * len(ops)
    return [_batch_result(client, op, result, answer) for op, result in zip(ops, results)]


def _batch_result(client: _Requester, op: _Op, result: Dict[str, Any], batch: _Answer) -> Union[Mapping[str, Any], Error]:
    """Judges the result of one operation of a batch, as _batches yields it."""
    if "code" not in result or op.kind == "get" and result["code"] == "not_found":
        return result
    if op.kind == "delete" and (result["status"] == 412 or result.get("outcome") != "aborted"):  # delete_prefix finds out
        return {}
    if op.kind == "get" and result["status"] == 413:  # beyond the values of one batch
        return {}
    what = _quoted(op.kind, op.key or b"")
    error = _Call(_Request(what, "", ""), client._prefix, 0, None).error(_Answer(result["status"], batch.headers, b""), result)
    if op.kind == "put" and result.get("outcome") != "aborted":
        error = OutcomeUnknownError(f"{what}: it may have happened, or may still happen. {error}")
    else:
        error._refusal = client._cluster.credentials.replaced(batch.token, result["status"]) or bool(result.get("retryable"))
    error.code, error.node = result["code"], batch.node
    return error
