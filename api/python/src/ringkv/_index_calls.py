"""The methods of Client for indexes."""

from __future__ import annotations

from typing import Iterator, List, Optional, Sequence, Tuple

from ._encoding import OMITTED, Data, Seconds, _Omissible
from ._hook import _hooked
from ._indexes import _Creation, _IndexClient, _drop_index, _list_indexes
from ._query import Operand, _Query
from ._values import IndexStatus, Item


class _IndexCalls:
    """Client inherits these methods."""

    @_hooked("create index")
    def create_index(
        self: _IndexClient, name: str, prefix: Data, fields: Sequence[str], *, all_keys: bool = False, timeout: Optional[Seconds] = None,
    ) -> IndexStatus:
        """Creates an index of the keys with a prefix, unless it exists, and returns it when it is ready. It needs the permission admin.

        fields has 1 to 4 JSON Pointers. Each may end with its type: ":text", which is the default, ":number", ":time" or ":boolean".
        Only a timeout that is given here limits the wait. If the call ends early, the build goes on, and another call resumes the wait.

        An empty prefix is refused unless all_keys is True, which indexes every key of the cluster.
        """
        return _Creation(self, name, timeout).run(prefix, fields, all_keys)

    @_hooked("drop index")
    def drop_index(self: _IndexClient, name: str, *, timeout: Optional[Seconds] = None) -> None:
        """Drops an index within 5 s, and succeeds if there is none. It deletes no record. It needs the permission admin."""
        _drop_index(self, name, timeout)

    @_hooked("indexes")
    def indexes(self: _IndexClient, *, timeout: Optional[Seconds] = None) -> List[IndexStatus]:
        """Returns the indexes that the token may query, ordered by name. With the permission admin or monitor it returns all."""
        return _list_indexes(self, "indexes", timeout)

    def query(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, reverse: bool = False, limit: Optional[int] = None,
        keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]:
        """Yields records in the order of an index, at most limit. A client with a prefix can query only the indexes within that prefix.

        equal has values for the leading fields; None there selects an absent or null field. start (inclusive) and end (exclusive) bound
        the next field, and must not be None. A value has the type of its field, and a datetime needs a time zone. misfits selects only
        the records with a field that does not fit its type. cursor continues after a page of query_page.

        It asks page by page; timeout is for each, and includes waiting for a build. Even one page may show half of a transaction. A record
        whose indexed fields change meanwhile may appear twice, or not at all.
        """
        query = _Query(self, name, equal, start, end, misfits, reverse, limit, keys_only, cursor)
        while not query.ended:
            yield from query.next_page(timeout)

    def query_page(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, reverse: bool = False, limit: Optional[int] = None,
        keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Tuple[List[Item], Optional[str]]:
        """Returns one page of query, and the cursor for the next. A page may be short or empty: only the cursor None marks the end.

        It has at most limit items, by default 500, and never more than 1,000. With a cursor, leave the other arguments out or repeat them.
        """
        return _Query(self, name, equal, start, end, misfits, reverse, limit, keys_only, cursor).one_page(timeout)
