"""The value of the progress key of update_all. The Go SDK and later releases read it, so its format never changes."""

from __future__ import annotations

import base64
import hashlib
import json
from typing import NamedTuple, Optional, Tuple

from ._partitions import _ring_hash

_LONGEST_KEY = 1024
_CommitPlace = Tuple[int, bytes]  # A key's partition in the finest ring, and the key without the client's prefix.


def _commit_place(own: bytes, key: bytes) -> _CommitPlace:
    """Orders the keys of a client with the prefix own by their partitions, in a cluster with any number of them."""
    return _ring_hash(own + key) >> 49, key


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

    def start(self, own: bytes) -> bytes:
        """Returns the bound of the keys that are left."""
        stem = self.after.rstrip(b"\xff")
        if stem and len(own + self.after) == _LONGEST_KEY:  # A bound is no longer than a key.
            return stem[:-1] + bytes([stem[-1] + 1])
        return self.after and self.after + b"\0"

    def covers(self, own: bytes, key: bytes) -> bool:
        """Reports whether a key is done although it is greater than after."""
        return key <= self.until and _commit_place(own, key) <= _commit_place(own, self.last)

    def after_part(self, until: bytes, last: bytes, changed: int) -> _UpdateProgress:
        """Returns the progress after the next part of a page's sorted changes."""
        return self._replace(until=until, last=last, changed=self.changed + changed)

    def after_page(self, after: bytes, passed: int, changed: int, complete: bool) -> _UpdateProgress:
        """Returns the progress after the last changes of a page. An empty page has an empty after."""
        moved = self._replace(after=after or self.after, passed=self.passed + passed, changed=self.changed + changed, complete=complete)
        return moved._replace(until=b"", last=b"") if complete or moved.after >= self.until else moved

    def encode(self) -> bytes:
        keys = {"after_b64": self.after, "until_b64": self.until, "last_b64": self.last}
        given = {name: base64.b64encode(key).decode() for name, key in keys.items() if key}
        members = {"update_all": self.change, **given, "passed": self.passed, "changed": self.changed, "complete": self.complete}
        return json.dumps(members, separators=(",", ":")).encode()


def _decode_progress(value: bytes) -> Optional[_UpdateProgress]:
    """Returns None if the value is no progress."""
    try:
        members = json.loads(value)
        after, until, last = (base64.b64decode(members.get(name + "_b64", ""), validate=True) for name in ("after", "until", "last"))
        progress = _UpdateProgress(members["update_all"], after, until, last, members["passed"], members["changed"], members["complete"])
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return None
    return progress if (type(progress.passed), type(progress.changed), type(progress.complete)) == (int, int, bool) else None
