"""The exceptions that the client raises, and its warning."""

from __future__ import annotations

from typing import Sequence, Union

from ._outcomes import Failure, Written


class Error(Exception):
    """Base of all errors here. The call has changed nothing, except after an OutcomeUnknownError, and for calls that work in steps.

    These are put_many, delete_prefix, update_all, trim, delete_journal, consume and create_index.
    """

    code = ""  # of the HTTP API: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md
    node = ""  # host:port of the node that answered last
    replayed = False  # this is the stored answer to an earlier request with the same idempotency key
    results: Sequence[Union[Written, Error]] = ()  # of put_many: what became of each put
    _retry_after = 0.0  # the seconds that the last answer has asked to wait
    _refusal = False  # a node has refused one attempt of _many, and another may succeed
    _reason = ""  # why a follower has stopped, without the advice to its caller
    _where = ""  # A node has refused this part of the request, such as "/cursor".
    _outlasted = False  # A node has given a total all the time that it may take.
    _committed = False  # create_index sets it if only its wait has failed, so that the hook does not report the write as aborted.


class UnavailableError(Error):
    """No node answered in time, or the key's partition has no majority, or the disks are full."""


class OutcomeUnknownError(Error):
    """The write may have happened, or may still happen. The same call with this idempotency_key finds out, for 24 hours.

    If there is no such key, or the access token has expired meanwhile, read the keys before you write again.
    """

    idempotency_key = ""


class ConditionFailedError(Error):
    """A condition does not hold, or an add would pass its bounds. failed has the reasons."""

    failed: Sequence[Failure] = ()

    @property
    def version(self) -> int:
        """The current version of the first key in failed; 0 if it is absent."""
        return self.failed[0].version if self.failed else 0


class NotJSONError(ConditionFailedError):
    """The value that a patch, an add with field or an include needs is not JSON, or the value to patch is not an object."""


class ConflictError(Error):
    """Others changed the same keys until the time was over."""


class LockHeldError(Error):
    """Somebody else held the lock until the time was over."""


class LockLostError(Error):
    """The lock is not held any more, and somebody else may have it: stop the work."""


class KeyLostError(Error):
    """An ephemeral key was deleted or overwritten by somebody else, could not be renewed in time, or is closed."""


class CursorTooOldError(Error):
    """The changes since the cursor are not stored any more. Watch again with initial=True, and without the cursor."""


class InvalidRequestError(Error, ValueError):
    """The request is malformed or exceeds a limit, or the address is not that of a node."""


class KeyReusedError(InvalidRequestError):
    """The idempotency key was used for another request. That one has finished, and may have taken effect; this one was not executed."""

    earlier_status = 0  # of the earlier request: 200, 201 or 204 if it took effect, 412 if it changed nothing, 0 if the node cannot tell


class IndexNotFoundError(InvalidRequestError):
    """No index has this name, or the index was dropped during the call."""

    code = "index_not_found"


class IndexExistsError(InvalidRequestError):
    """An index with this name has another prefix or other fields. A definition never changes, so create the index under another name."""

    code = "index_exists"


class MisfitsError(Error):
    """A record might match, but has a field that does not fit its type, so the result could be wrong. See on_misfits of Client.totals."""

    code = "misfits"
    count = 0  # of such records, up to 1,000
    key = ""  # of one of them


class MisfitWarning(UserWarning):
    """A result lacks records that might match, because they have a field that does not fit its type."""

    count = 0  # of such records so far, up to 1,000
    key = ""  # of one of them


class ProtectedError(InvalidRequestError):
    """The key is the counter of a journal, or belongs to a consumer group. No ordinary write changes or deletes it."""

    code = "protected"


class NotAJournalError(InvalidRequestError):
    """The key of an append exists, and is not the counter of a journal. If it should be one, run "ringkv journal adopt"."""

    code = "not_a_journal"


class RestoreIncompleteError(Error):
    """A restore has left out keys of journals or consumer groups. It has written all other keys."""

    code = "restore_incomplete"


class AccessDeniedError(Error):
    """The access token is missing, not valid any more, or does not permit this."""
