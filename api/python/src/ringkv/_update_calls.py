"""The method of Client that changes many records."""

from __future__ import annotations

import time
from typing import Callable, Optional, Sequence

from ._bulk import _as_bulk
from ._encoding import Data, Document, _bytes, _text
from ._filters import Filter, OnMisfits
from ._functions import _refuse_coroutine, _require_plain
from ._hook import Call, _reporting, _within
from ._updater import _UpdateClient, _Updater
from ._values import Item, UpdateAllStatus

_UPDATE_FUNCTION = "the function of update_all"


class _UpdateCalls:
    """Client inherits this method."""

    def update_all(
        self: _UpdateClient, prefix: Data, fn: Callable[[Item], Optional[Document]], *, progress_key: Data, where: Sequence[Filter] = (),
        on_misfits: OnMisfits = None, change: str = "", dry_run: bool = False,
        on_progress: Optional[Callable[[UpdateAllStatus], object]] = None,
    ) -> UpdateAllStatus:
        """Passes each record with a prefix to fn, in the order of the keys, and applies the patch that fn returns, as patch does.

        If fn returns None, the record stays as it is. fn may get a record several times, but only one of its patches is applied. A number
        that fn copies from item.json() keeps all its digits. Arithmetic rounds as for any float, so compute with Decimal(str(number)), and
        return the result as a str or an int. An exception of fn ends the call, and is passed on.

        progress_key names the change, and stores how far it is. It must lie outside the prefix. Each transaction changes up to 100 records,
        if they are unchanged, and advances that key. So no other write is lost, and neither a crash nor a second caller changes a record
        twice. The same call continues an interrupted change, and does nothing after a complete one. It misses records that are written
        at keys that it has already passed, so update the programs that write them first. It leaves out journals, and the protected
        keys of consumer groups.

        change may describe what fn does. A progress key refuses a call with another prefix, where or change. Without where, the Go SDK can
        continue a change that Python has begun, and the other way round.

        where filters the records, as in list. A value that is no JSON object, or a misfit of where, raises a MisfitsError. With
        on_misfits="report" such records stay unchanged, and the call ends with a MisfitWarning.

        dry_run calls fn and counts its patches, but writes nothing. on_progress is called after each page. For its estimates, the call
        begins with a total.

        While a node has other clients, it rests four times as long as it commits. The requests of fn do not count as other clients. An
        outage ends it only after a minute. Closing the client ends it with an UnavailableError.
        """
        _require_plain(fn, _UPDATE_FUNCTION)
        if on_progress is not None:
            _require_plain(on_progress, "on_progress")
        updater = _Updater(self, prefix, progress_key, where, on_misfits, change, dry_run)
        with _reporting(self._hook, Call("update all", _text(_bytes(prefix, "prefix")))), _as_bulk():
            try:
                updater.start(on_progress is not None, None)
                while not updater.complete:
                    time.sleep(updater.rest())
                    for item in updater.read(None):
                        updater.add(item, _refuse_coroutine(_within(None, fn, item), _UPDATE_FUNCTION))
                    if updater.write(None) and on_progress:
                        _refuse_coroutine(_within(None, on_progress, updater.estimate()), "on_progress")
            finally:
                updater.runs.release()
        updater.misfits.warn()
        return updater.status()
