"""Parcels that are found by number, by depot and state, and by customer. Scans arrive late and twice, and deadlines escalate.

    python3 parcels.py create DE1 c7 HAM 2027-03-03T18:00:00Z       # for customer c7, at depot HAM, with a deadline
    python3 parcels.py scan DE1 s1 sorted BRE 2027-03-01T09:00:00Z  # scan s1 says sorted, loaded or delivered
    python3 parcels.py show DE1
    python3 parcels.py depot BRE sorted         # the parcel that has waited longest comes first
    python3 parcels.py customer c7              # the newest comes first
    python3 parcels.py notify                   # notifies of each event until Ctrl-C; several may run
    python3 parcels.py sweep 90                 # escalates, and removes delivered parcels after 90 days; several may run
    python3 parcels.py fill parcels-by-depot    # corrects an index while the others run; "check" only reads

docs/index-keys.md explains how to add an index to PARCELS. Retention waits for "notify", which must see each event.

A command exits with 3 if it is refused, or if an index is wrong. After any other error, run it again.
"""

import functools
import json
import re
import sys
import time
from datetime import datetime, timedelta, timezone
from typing import Callable, Dict, Iterator, List, Tuple

import index
import ringkv

# The folders beside the records.
JOURNALS = "parcel-events/"
NOTICES = "parcel-notices/{all}/"  # hot counters that change together need one tag
POSITIONS = "parcel-notifier/"  # of the consumer group

TIME = "%Y-%m-%dT%H:%M:%SZ"  # whole seconds in UTC, which Go reads too


class Refused(Exception):
    """The arguments or the state of the parcel forbid a request. It has changed nothing."""


def parse_time(text: str) -> datetime:
    try:
        if re.fullmatch(r"\d{4}(-\d\d){2}T(\d\d:){2}\d\dZ", text, re.ASCII):  # strptime also takes what Go cannot read
            return datetime.strptime(text, TIME).replace(tzinfo=timezone.utc)
    except ValueError:
        pass
    raise Refused(f"the time is {text!r}: write it in UTC, as in 2027-03-01T09:00:00Z")


def index_keys(p: index.Record) -> List[str]:
    tag = index.tag(p["number"])
    keys = [
        index.key("parcels-by-depot", p["depot"], p["state"], parse_time(p["since"])) + tag,
        index.key("parcels-by-customer", p["customer"], parse_time(p["created"])) + tag,
    ]
    if p["state"] == "delivered":
        keys.append(index.key("parcels-by-timer", "remove", parse_time(p["updated"])) + tag)
    elif not p["escalated"]:
        keys.append(index.key("parcels-by-timer", "escalate", parse_time(p["deadline"])) + tag)
    return keys


# It must have the same indexes and keys as parcelTable in parcel.go.
PARCELS = index.Table("parcels/", ["parcels-by-depot", "parcels-by-customer", "parcels-by-timer"], index_keys)


def save(tx: ringkv.Tx, p: index.Record, *, id: str, kind: str, depot: str, at: str) -> None:
    """Stores a parcel, and the event that has changed it. All their keys share a tag, so the commit is one log entry.

    id is the event's business id: unique within the parcel, and the same if a scan is sent again.
    """
    number = p["number"]
    PARCELS.save(tx, number, {**p, "updated": now()})
    tx.append(JOURNALS + index.tag(number), {"number": number, "id": id, "kind": kind, "depot": depot, "time": at}, stamp="at")


def now() -> str:
    return datetime.now(timezone.utc).strftime(TIME)


def existing(tx: ringkv.Tx, number: str) -> index.Record:
    p = PARCELS.get(tx, number)
    if p is None:
        raise Refused(f"there is no parcel {number!r}")
    return p


def create(tx: ringkv.Tx, number: str, customer: str, depot: str, deadline: str) -> None:
    """Registers a parcel once, however often it is called. customer is an id: names do not belong in keys."""
    parse_time(deadline)
    p = PARCELS.get(tx, number)
    if p is None:
        at = now()
        p = dict(number=number, customer=customer, depot=depot, state="created", since=at, created=at, updated=at, deadline=deadline,
                 escalated=False, scans=[])
        save(tx, p, id="created", kind="created", depot=depot, at=at)
    elif p["customer"] != customer:
        raise Refused(f"parcel {number!r} belongs to another customer: use another number")


def scan(tx: ringkv.Tx, number: str, id: str, state: str, depot: str, at: str) -> None:
    """Records a scan once. Scans arrive in any order: the latest by the handheld's clock sets the state, but a delivery is final."""
    if state not in ("sorted", "loaded", "delivered"):
        raise Refused(f"the state is {state!r}: use sorted, loaded or delivered")
    p = existing(tx, number)
    later = parse_time(at) > parse_time(p["since"])
    if id in p["scans"]:
        return
    p["scans"].append(id)
    if p["state"] != "delivered" and (state == "delivered" or p["state"] == "created" or later):
        p.update(state=state, depot=depot, since=at)
    save(tx, p, id="scan " + id, kind=state, depot=depot, at=at)


def each(kv: ringkv.Client, prefix: str, *, end: str = "", reverse: bool = False) -> Iterator[index.Record]:
    """Yields the parcels of the index keys with a prefix, page by page."""
    start = ""
    while True:
        page = PARCELS.page(kv, prefix, start=start, end=end, reverse=reverse)
        yield from page.records
        if not page.next:
            return
        if reverse:
            end = page.next
        else:
            start = page.next


def escalate(kv: ringkv.Client, number: str, due: datetime) -> None:
    """Reads the parcel again, because a scan or another sweeper may have changed it since the page was read."""

    def change(tx: ringkv.Tx) -> None:
        p = PARCELS.get(tx, number)
        if p and p["state"] != "delivered" and not p["escalated"] and parse_time(p["deadline"]) < due:
            save(tx, {**p, "escalated": True}, id="escalated", kind="escalated", depot=p["depot"], at=p["deadline"])

    kv.run_transaction(change)


def remove(kv: ringkv.Client, number: str, due: datetime) -> None:
    """Deletes the journal first, so that the parcel's timer stays until both are gone.

    The journal stays until the group has handled it, and a late scan creates it again. In both cases a later sweep removes the parcel.
    """
    journal = JOURNALS + index.tag(number)

    def change(tx: ringkv.Tx) -> None:
        p = PARCELS.get(tx, number)
        if not tx.get(journal) and p and p["state"] == "delivered" and parse_time(p["updated"]) < due:
            PARCELS.delete(tx, number)

    kv.delete_journal(journal, older_than=due, stamp="at", positions=[POSITIONS])
    kv.run_transaction(change)


def sweep(kv: ringkv.Client, at: datetime, retention: timedelta) -> None:
    """Escalates the overdue parcels, and removes delivered ones whose last event is older than retention. If one change fails, it goes on."""
    for timer, due, fire in (("escalate", at, escalate), ("remove", at - retention, remove)):
        for p in each(kv, index.key("parcels-by-timer", timer), end=index.key("parcels-by-timer", timer, due)):
            try:
                fire(kv, p["number"], due)
            except ringkv.Error as e:
                print(e, file=sys.stderr)


def sweep_for_ever(kv: ringkv.Client, days: str) -> None:
    """Needs no lock and keeps no state: what has failed is still in the index."""
    if not days.isdecimal() or int(days) > 65535:
        raise Refused(f"the retention is {days!r}: give 0 to 65535 days")
    while True:
        try:
            sweep(kv, datetime.now(timezone.utc), timedelta(days=int(days)))
        except ringkv.Error as e:
            print(e, file=sys.stderr)
        time.sleep(1)


def notify(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
    """A line may be printed twice, so its receiver drops duplicates by the number and the id. The count in the transaction is exact."""
    event = entry.json()
    tx.add(NOTICES + event["kind"], 1)
    print(f"{event['number']}\t{event['id']}\t{event['kind']}\n", end="", flush=True)  # one write, because threads share the output


def fill(kv: ringkv.Client, name: str, check_only: bool = False) -> None:
    PARCELS.fill(kv, name, check_only=check_only)
    print(f"{name} matches the parcels; keys: {kv.count(index.key(name))}")


def show(p: index.Record) -> None:
    print(json.dumps(p, ensure_ascii=False, separators=(",", ":")))


def run(kv: ringkv.Client, command: str = "", *args: str) -> None:
    def show_all(prefix: str, reverse: bool = False) -> None:
        for p in each(kv, prefix, reverse=reverse):
            show(p)

    commands: Dict[Tuple[str, int], Callable[[], None]] = {
        ("create", 4): lambda: kv.run_transaction(lambda tx: create(tx, *args)),
        ("scan", 5): lambda: kv.run_transaction(lambda tx: scan(tx, *args)),
        ("show", 1): lambda: show(kv.run_transaction(lambda tx: existing(tx, *args))),
        ("depot", 2): lambda: show_all(index.key("parcels-by-depot", *args)),
        ("customer", 1): lambda: show_all(index.key("parcels-by-customer", *args), reverse=True),
        ("notify", 0): functools.partial(kv.consume, journals=JOURNALS, positions=POSITIONS, handle=notify),
        ("sweep", 1): lambda: sweep_for_ever(kv, *args),
        ("fill", 1): lambda: fill(kv, args[0]),
        ("check", 1): lambda: fill(kv, args[0], check_only=True),
    }
    if not all(arg and not re.search("[\ud800-\udfff]", arg) for arg in args):
        raise Refused("an argument is empty, or not in UTF-8")
    if (command, len(args)) not in commands:
        raise Refused("usage: parcels.py create NUMBER CUSTOMER DEPOT DEADLINE | scan NUMBER ID STATE DEPOT TIME | show NUMBER | "
                      "depot DEPOT STATE | customer CUSTOMER | notify | sweep DAYS | fill INDEX | check INDEX")
    commands[command, len(args)]()


if __name__ == "__main__":
    with ringkv.Client() as client:
        try:
            run(client, *sys.argv[1:])
        except (Refused, ringkv.InvalidRequestError, ringkv.ConditionFailedError) as refusal:
            print(refusal, file=sys.stderr)
            sys.exit(3)
