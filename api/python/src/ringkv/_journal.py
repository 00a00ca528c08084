"""Reads the counter and the time stamps of a journal."""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone
from typing import Optional, Tuple, Union

from ._encoding import Data, Seconds, _bytes, _entry_key, _entry_number, _full, _has_tag, _quoted
from ._errors import InvalidRequestError
from ._protocols import _Reader
from ._values import Entry, Item, Position

# The content types of protected keys, as in internal/keyformat. The id of its journal follows that of a counter.
_COUNTER_TYPE = "application/vnd.ringkv.journal;id="
_POSITION_TYPE, _GROUP_TYPE = "application/vnd.ringkv.position", "application/vnd.ringkv.group"


def _is_protected(item: Item) -> bool:
    return item.content_type in (_POSITION_TYPE, _GROUP_TYPE) or (item.content_type or "").startswith(_COUNTER_TYPE)


def _point_in_time(when: Union[datetime, timedelta]) -> datetime:
    if isinstance(when, timedelta) and when > timedelta():
        return datetime.now(timezone.utc) - when
    if isinstance(when, datetime) and when.utcoffset() is not None:
        return when
    raise InvalidRequestError(f"the time {when!r:.80}: pass a datetime with a time zone, or an age as a positive timedelta")


def _parse_time(text: str) -> Tuple[datetime, bool]:
    """Reads a time as the flags of ringkv do, and returns whether it is only a date. It guesses no zone. Raises a ValueError."""
    text = text.strip().upper()
    if re.fullmatch(r"\d{4}-\d\d-\d\d", text, re.ASCII):
        return datetime.fromisoformat(text).replace(tzinfo=timezone.utc), True
    found = re.fullmatch(
        r"(\d{4})-?(\d\d)-?(\d\d)[T ]+(\d\d):?(\d\d):?(?:(\d\d)(?:[.,](\d+))?)? *(?:([+-])(\d\d)(?::?([0-5]\d))?)? *([A-Z]*)", text, re.ASCII,
    )
    if not found:
        raise ValueError("it is no time")
    year, month, day, hour, minute, second = (int(part or 0) for part in found.groups()[:6])
    fraction, sign, hours, minutes, zone = found.groups("")[6:]
    if zone in ("AM", "PM") or not sign and zone not in ("Z", "UTC", "GMT"):  # names such as CST and IST stand for several zones
        raise ValueError("its zone or its hour is ambiguous")
    offset = timedelta(hours=int(hours or 0), minutes=int(minutes or 0))
    microsecond = int(fraction[:6].ljust(6, "0"))
    return datetime(year, month, day, hour, minute, second, microsecond, timezone(-offset if sign == "-" else offset)), False


class _Journal:
    """The key of a journal, during one call that reads or trims it. timeout is for each request."""

    def __init__(self, client: _Reader, op: str, key: Data, timeout: Optional[Seconds]) -> None:
        self._client, self._timeout = client, timeout
        self.key, self.op = _bytes(key, "key"), _quoted(op, key)
        if not _has_tag(_full(client._prefix, key)):
            raise InvalidRequestError(f"{self.op}: the key of a journal must contain a complete {{tag}}, as ledger/{{7}} does")
        if len(_entry_key(client._prefix + self.key, 1)) > 1024:
            raise InvalidRequestError(f"{self.op}: the key of a journal is at most 1,004 bytes long")

    def count(self, counter: Optional[Item]) -> int:
        """The number in its counter; 0 if that is absent."""
        if counter and not re.fullmatch(rb"[0-9]{1,19}", counter.value):
            raise InvalidRequestError(f"{self.op}: the key is not the counter of a journal: its value is {counter.value!r:.40}")
        return counter.number if counter else 0

    def count_earlier(self, stamp: str, since: datetime, last: int) -> int:
        """Finds the first entry up to last whose stamp is at or after since. Returns its number minus 1, or last if there is none."""
        low, high, result = 0, last, last  # the entries up to low are earlier; those above high are not, and the first follows result
        while low < high:
            middle = (low + high) // 2
            entry = self.first(middle + 1, high)
            if entry is None:
                high = middle
            elif self._stamp(entry, stamp)[0] < since:
                low = entry.number
            else:
                high, result = middle, entry.number - 1
        return result

    def first(self, low: int, high: int) -> Optional[Entry]:
        """The first entry whose number lies within these inclusive bounds."""
        start, end = _entry_key(self.key, low), _entry_key(self.key, high + 1)
        while item := next(self._client.list(self.key + b"/", start=start, end=end, limit=1, timeout=self._timeout), None):
            key = _bytes(item.key, "key")
            if number := _entry_number(self.key, key):
                return Entry(Position(number, item.version), item.value)
            start = key + b"\0"
        return None

    def _stamp(self, entry: Entry, name: str) -> Tuple[datetime, bool]:
        """The time in a member of an entry, and whether that is only a date, which stands for 00:00 UTC."""
        try:
            text = entry.json()[name]
        except (ValueError, LookupError, TypeError):
            raise InvalidRequestError(
                f"{self.op}: entry {entry.number} has no member {name!r} with a time: name the stamp that the appends use. "
                f"The entry is {entry.value!r:.80}"
            ) from None
        try:
            return _parse_time(text if isinstance(text, str) else "")
        except ValueError as e:
            raise InvalidRequestError(
                f"{self.op}: entry {entry.number} has the unreadable stamp {text!r:.80}: {e}. Want a date, or a time with its zone as Z or "
                "as an offset, such as 2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00"
            ) from None
