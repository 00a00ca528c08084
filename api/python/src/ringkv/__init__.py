"""Client of ringkv, a distributed key-value store with transactions, locks and watches.

It is one file and needs only the standard library of Python 3.9 or later: install it with pip, or copy it beside your program.

    import ringkv

    kv = ringkv.Client("10.0.0.1:8080", "10.0.0.2:8080")
    kv.put("acct/1", "150")
    item = kv.get("acct/1")             # None if the key is absent
    item.value, item.text, item.number  # b"150", "150", 150

Keys and values may be given as str or bytes; str is encoded as UTF-8. Keys come back as str, values as bytes. A key that
is not UTF-8 comes back with surrogate escapes, like file names in Python, and is accepted in that form.

Every write takes effect exactly once, even if nodes die meanwhile: the client sends it with an idempotency key, and again to
the next node until one answers. Durations are seconds or timedeltas.

A client may be shared by threads, and inherited by a forked process. Locks and ephemeral keys stay with the process that has
acquired them. An inherited watch connects anew. The calls of a Client block: under asyncio, use AsyncClient.
"""

from ._outcomes import Failure, Written
from ._errors import (
    AccessDeniedError, ConditionFailedError, ConflictError, CursorTooOldError, Error, IndexExistsError, IndexNotFoundError,
    InvalidRequestError, KeyLostError, KeyReusedError, LockHeldError, LockLostError, MisfitWarning, MisfitsError, NotAJournalError,
    NotJSONError, OutcomeUnknownError, ProtectedError, RestoreIncompleteError, UnavailableError,
)
from ._encoding import OMITTED
from ._values import (
    ConsumerGroup, DeleteJournalResult, Entry, Event, FieldTotal, GroupEntry, IndexStatus, Item, JournalProblem, Position, TotalsGroup,
    TrimResult, TxnResult, UpdateAllStatus,
)
from ._journal_errors import JournalChangedError, TrimmedError
from ._hook import Call
from ._filters import Absent, Between, Exists, Filter, In
from ._lock import Lock
from ._watch import Watch
from ._ephemeral import Ephemeral
from ._txn import Txn
from ._tx import Tx
from ._follower import Follower
from ._client import Client
from ._async_lock import AsyncEphemeral, AsyncLock
from ._async_watch import AsyncFollower, AsyncWatch
from ._async_txn import AsyncTx, AsyncTxn
from ._async_client import AsyncClient

__version__ = "0.10.0"

__all__ = [
    "Absent", "AccessDeniedError", "AsyncClient", "AsyncEphemeral", "AsyncFollower", "AsyncLock", "AsyncTx", "AsyncTxn", "AsyncWatch",
    "Between", "Call", "Client", "ConditionFailedError", "ConflictError", "ConsumerGroup", "CursorTooOldError", "DeleteJournalResult",
    "Entry", "Ephemeral", "Error", "Event", "Exists", "Failure", "FieldTotal", "Filter", "Follower", "GroupEntry", "In", "IndexExistsError",
    "IndexNotFoundError", "IndexStatus", "InvalidRequestError", "Item", "JournalChangedError", "JournalProblem", "KeyLostError",
    "KeyReusedError", "Lock", "LockHeldError", "LockLostError", "MisfitWarning", "MisfitsError", "NotAJournalError", "NotJSONError",
    "OMITTED", "OutcomeUnknownError", "Position", "ProtectedError", "RestoreIncompleteError", "TotalsGroup", "TrimResult", "TrimmedError",
    "Tx", "Txn", "TxnResult", "UnavailableError", "UpdateAllStatus", "Watch", "Written",
]
