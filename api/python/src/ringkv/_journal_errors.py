"""The exceptions that contain a position in a journal."""

from __future__ import annotations

from ._errors import Error
from ._values import Position


class TrimmedError(Error):
    """The next entry of a journal was deleted or has expired. To accept the loss, follow after Position(first - 1, 0)."""

    first = 0  # the first number that is left; if no entry is left, the number that the next one will get


class JournalChangedError(Error):
    """A restore or a writer has replaced entries that were already read.

    A restore, an import, a touch and a patch give an entry a new version. If it still stands for the same event, follow after
    Position(position.number, 0). Otherwise compare the journal with what the consumer has done, and choose a new position.
    """

    position: Position  # of the follower
