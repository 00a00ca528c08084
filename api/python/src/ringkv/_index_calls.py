"""The methods of Client for indexes and totals."""

from __future__ import annotations

import time
from typing import Generator, Iterator, List, Optional, Sequence, Tuple

from ._claim import _ClaimClient, _Dispatcher
from ._encoding import OMITTED, Data, Seconds, _Omissible
from ._fields import Operand
from ._filters import Filter, OnMisfits
from ._hook import _hooked
from ._indexes import _Creation, _IndexClient, _drop_index, _list_indexes
from ._query import _Query
from ._totals import Bound, _Total
from ._values import IndexStatus, Item, TotalsGroup


class _IndexCalls:
    """Client inherits these methods."""

    @_hooked("create index")
    def create_index(
        self: _IndexClient, name: str, prefix: Data, fields: Sequence[str], *, optional: Sequence[str] = (), all_keys: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> IndexStatus:
        """Creates an index of the keys with a prefix, unless it exists, and returns it when it is ready. It needs the permission admin.

        fields has 1 to 4 JSON Pointers. Each may end with its type: ":text", which is the default, ":number", ":decimal", ":time" or
        ":boolean". If the last name of a pointer has a colon, the type is required. A field that none of at least 20 sampled records has
        is refused as misspelled, unless it is in optional too.

        Only a timeout that is given here limits the wait. If the call ends early, the build goes on, and another call resumes the wait.

        An empty prefix is refused unless all_keys is True, which indexes every key of this client. A client with a prefix creates an index
        of its own, whose name has at most 51 characters. Clients with other prefixes may use the same name.
        """
        return _Creation(self, name, timeout).run(prefix, fields, optional, all_keys)

    @_hooked("drop index")
    def drop_index(self: _IndexClient, name: str, *, timeout: Optional[Seconds] = None) -> None:
        """Drops an index within 5 s, and succeeds if there is none. It deletes no record. It needs the permission admin.

        A client with a prefix drops only an index of its own.
        """
        _drop_index(self, name, timeout)

    @_hooked("indexes")
    def indexes(self: _IndexClient, *, timeout: Optional[Seconds] = None) -> List[IndexStatus]:
        """Returns the indexes that the token may query, ordered by name. With the permission admin or monitor it returns all.

        A client with a prefix gets only its own indexes.
        """
        return _list_indexes(self, "indexes", timeout)

    def query(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]:
        """Yields records in the order of an index, at most limit.

        equal has values for the leading fields; None there selects an absent or null field. start (inclusive) and end (exclusive) bound
        the next field, and must not be None. A value has the type of its field, and a datetime needs a time zone. misfits selects only
        the records with a field that does not fit its type. cursor continues after a page of query_page.

        where filters the selected records. on_misfits is as in totals, but its default is "report".

        It asks page by page; timeout is for each, and includes waiting for a build. Even one page may show half of a transaction. A record
        whose indexed fields change meanwhile may be missing, but no key appears twice. For that it remembers the keys, and raises an
        InvalidRequestError beyond 5,000,000 of them.

        A client with a prefix uses its own index with this name. If it has none, it uses the shared one, which must lie within its prefix.
        """
        query = _Query(self, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        while not query.ended:
            items = query.next_page(timeout)
            query.misfits.warn(query.ended)
            yield from items

    def query_page(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Tuple[List[Item], Optional[str]]:
        """Returns one page of query, and the cursor for the next. A page may be short or empty: only the cursor None marks the end.

        It has at most limit items, by default 500, and never more than 1,000. With a cursor, repeat where and on_misfits; the other
        arguments may be left out. A record whose indexed fields change meanwhile may appear on several pages.
        """
        query = _Query(self, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        page = query.one_page(timeout)
        query.misfits.warn()
        return page

    def claim(self: _ClaimClient, index: str, *, equal: Sequence[Operand] = (), lease: Seconds = 30.0) -> Generator[Item, None, None]:
        """Takes due records of an index, one for each turn of the loop, and waits while there are none.

        equal has values for the leading fields, as in query. The next field must have the type time, and says when a record is due. A
        record without it is never due. A claim moves that time to the end of the lease, if the record's version is unchanged, and yields
        the record with its new value and version.

        Each version is claimed at most once, by all callers together. Finish with a write that has if_version=item.version, and that
        deletes the record or takes it out of the selection. An unfinished record is due again after its lease, by the callers' clocks.
        Claims are drawn at random from the oldest 32 to 1,000 due records. A waiting caller looks one to four times a second.

        Once the client has reached the cluster, the loop outlasts outages. It ends when the client is closed, and raises the errors of
        query and patch that no retry can fix. Each thread needs a loop of its own.
        """
        dispatcher = _Dispatcher(self, index, equal, lease)  # Any close from now on ends the loop, even before its first turn.

        def claims() -> Generator[Item, None, None]:
            while not dispatcher.ended:
                item = dispatcher.attempt(None)
                dispatcher.misfits.warn()
                if item:
                    yield item
                elif not dispatcher.ended:
                    time.sleep(dispatcher.rest)

        return claims()

    def totals(
        self: _IndexClient, prefix: Data = "", *, start: Bound = OMITTED, end: Bound = OMITTED, index: _Omissible[str] = OMITTED,
        equal: Sequence[Operand] = (), where: Sequence[Filter] = (), group_by: Sequence[str] = (), of: Sequence[str] = (),
        on_misfits: OnMisfits = None, timeout: Optional[Seconds] = None,
    ) -> List[TotalsGroup]:
        """Counts and sums records on the nodes, exactly and at one point in time. Returns the groups, ordered by their values.

        It selects the keys with a prefix, from start (inclusive) to end (exclusive), which are whole keys. Or it selects a range of an
        index, with equal, start and end as in query. where has up to 16 filters: In, Between, Exists and Absent.

        group_by has up to 4 fields, written as in create_index. Without it there is exactly one group, even if it is empty. of has up to 8
        fields to total, whose default type is number. ":decimal" also fits a string such as "19.90".

        If a record might match, but a field that the call uses does not fit its type, it raises a MisfitsError. With on_misfits="report"
        it returns the result without such records, and issues a MisfitWarning.

        The nodes compute for at most a minute. The client's timeout does not shorten that; only a timeout that is given here does. It
        includes waiting for the build of an index.
        """
        total = _Total(self, prefix, start, end, index, equal, where, group_by, of, on_misfits)
        groups = total.groups(total.limit(timeout))
        total.misfits.warn()
        return groups
