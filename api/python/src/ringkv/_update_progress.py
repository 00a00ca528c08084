"""The value of the progress key of update_all. The Go SDK and later releases read it, so its format never changes."""

from __future__ import annotations

import base64
import hashlib
import json
from typing import Dict, NamedTuple, Optional, Tuple

from ._encoding import _from_json, _json_field
from ._misfits import _MOST_MISFITS
from ._partitions import _ring_hash

_LONGEST_KEY = 1024
_CommitPlace = Tuple[int, bytes]  # A key's partition in the finest ring, and the key without the client's prefix.


def _commit_place(own: bytes, key: bytes) -> _CommitPlace:
    """Orders the keys of a client with the prefix own by their partitions, in a cluster with any number of them."""
    return _ring_hash(own + key) >> 49, key


def _bound_after(own: bytes, key: bytes) -> bytes:
    """Returns the bound that follows a key, and no bound for none."""
    stem = key.rstrip(b"\xff")
    if stem and len(own + key) == _LONGEST_KEY:  # A bound is no longer than a key.
        return stem[:-1] + bytes([stem[-1] + 1])
    return key and key + b"\0"


def _identify_change(prefix: bytes, where: str, change: bytes) -> str:
    """Returns the hash by which a progress key knows its change. where is the JSON text of the filters."""
    return hashlib.sha256(b"%d:%s%s%s" % (len(prefix), prefix, where.encode(), change)).hexdigest()


class _UpdateProgress(NamedTuple):
    """All keys up to after are done.

    A long page is committed in the order of _commit_place. Meanwhile the keys up to until are done too, if their place is at most that of
    last. Suppose a page has the keys a to f, in the order d b f a e c. After a commit of d and b, until is f and last is b. Whoever
    continues from there walks in the order of the keys, and passes over b and d.
    """

    change: str
    after: bytes = b""
    until: bytes = b""
    last: bytes = b""
    passed: int = 0  # So many records lie up to after, changed or not.
    changed: int = 0
    complete: bool = False
    misfits: int = 0  # So many were left unchanged, up to after or until.
    misfit: bytes = b""  # It is the key of one.

    def covers(self, own: bytes, key: bytes) -> bool:
        """Reports whether a key is done although it is greater than after."""
        return key <= self.until and _commit_place(own, key) <= _commit_place(own, self.last)

    def after_part(self, until: bytes, last: bytes, changed: int) -> _UpdateProgress:
        """Returns the progress after the next part of a page's sorted changes."""
        return self._replace(until=until, last=last, changed=self.changed + changed)

    def after_page(self, after: bytes, passed: int, changed: int, ended: bool) -> _UpdateProgress:
        """Returns the progress after the last changes of a page. An empty page has an empty after. A part of a long one ends at until."""
        moved = self._replace(after=after or self.after, passed=self.passed + passed, changed=self.changed + changed)
        if not self.until:
            return moved._replace(complete=ended)
        return moved._replace(after=self.until, until=b"", last=b"") if ended or after == self.until else moved

    def with_misfits(self, count: int, key: bytes) -> _UpdateProgress:
        """Adds the misfits of a page, unless that is a part of a long one, whose misfits are known."""
        return self if self.until else self._replace(misfits=min(self.misfits + count, _MOST_MISFITS), misfit=self.misfit or key)

    def encode(self) -> bytes:
        keys = {"after_b64": self.after, "until_b64": self.until, "last_b64": self.last}
        given = {name: base64.b64encode(key).decode() for name, key in keys.items() if key}
        counts = {"passed": self.passed, "changed": self.changed, "complete": self.complete}
        members: Dict[str, object] = {"update_all": self.change, **given, **counts}
        if self.misfits:
            misfits: Dict[str, object] = {"count": self.misfits, **_json_field("key", self.misfit, "key")}
            members["misfits"] = misfits
        return json.dumps(members, separators=(",", ":")).encode()


def _decode_progress(value: bytes) -> Optional[_UpdateProgress]:
    """Returns None if the value is no progress."""
    try:
        members = json.loads(value)
        after, until, last = (base64.b64decode(members.get(name + "_b64", ""), validate=True) for name in ("after", "until", "last"))
        progress = _UpdateProgress(members["update_all"], after, until, last, members["passed"], members["changed"], members["complete"])
        if misfits := members.get("misfits"):
            progress = progress._replace(misfits=int(misfits["count"]), misfit=_from_json(misfits, "key") or b"")
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return None
    return progress if (type(progress.passed), type(progress.changed), type(progress.complete)) == (int, int, bool) else None
