"""Parcels that are found by number, by depot and state, and by customer. Scans arrive late and twice, and deadlines escalate.

    python3 parcels.py create-indexes                               # once, with an admin token if the cluster is secured
    python3 parcels.py create DE1 c7 HAM 2027-03-03T18:00:00Z 4.90  # for customer c7, at depot HAM, with a deadline and a price
    python3 parcels.py scan DE1 s1 sorted BRE 2027-03-01T09:00:00Z  # scan s1 says sorted, loaded or delivered
    python3 parcels.py show DE1
    python3 parcels.py depot BRE sorted  # the parcel that has waited longest comes first
    python3 parcels.py customer c7       # the newest comes first
    python3 parcels.py notify            # notifies of each event until Ctrl-C; several may run
    python3 parcels.py sweep 90          # escalates, and removes delivered parcels after 90 days; several may run
    python3 parcels.py dispatch 600      # offers each sorted parcel to drivers, every 600 s until it is loaded; several may run
    python3 parcels.py settle 2027-03    # counts each customer's deliveries of that month, and sums their prices

The price is optional. Settle a month before "sweep" removes its parcels.

Retention waits for "notify", which must see each event. Searches and sweeps report a damaged record by its key, and go on.

A command exits with 3 if it is refused, if an index is missing, or if it has met a damaged record. After any other error, run it again.
"""

import json
import re
import sys
import time
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Dict, List, Tuple, Union
from urllib.parse import quote_plus

import ringkv

RECORDS = "parcels/"
JOURNALS = "parcel-events/"
NOTICES = "parcel-notices/{all}/"  # hot counters that change together need one tag
POSITIONS = "parcel-notifier/"  # of the consumer group
MAX_LAG = 60  # health warns if an event waits for more seconds than this

Parcel = Dict[str, Any]
FIELDS = dict(number=str, customer=str, depot=str, state=str, since=str, created=str, updated=str, deadline=str, escalated=bool, scans=list)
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


def stored_time(text: str) -> datetime:
    """Also reads a time with an offset or a fraction, which other programs may write."""
    return datetime.strptime(re.sub(r"\.\d+", "", text), "%Y-%m-%dT%H:%M:%S%z")


def now() -> str:
    return datetime.now(timezone.utc).strftime(TIME)


def tag(number: str) -> str:
    """Ends the keys of a parcel's record and journal, and keeps them in one partition. So each change is one log entry."""
    return "{" + quote_plus(number) + "}"


def damaged(key: str, reason: object) -> Refused:
    return Refused(f"correct or delete the damaged record {key}: {reason}")


def decode(item: ringkv.Item) -> Parcel:
    try:
        p: Parcel = item.json()
        for field, kind in FIELDS.items():
            if not isinstance(p, dict) or not isinstance(p.get(field), kind):
                raise ValueError(f"it has no {field} of the type {kind.__name__}")
        if not isinstance(p.get("offers", 0), int):
            raise ValueError("its offers are no integer")
        for field in ("since", "created", "updated", "deadline"):
            stored_time(p[field])
        if item.key != RECORDS + tag(p["number"]):
            raise ValueError(f"its number is {p['number']!r}")
        return p
    except (ValueError, RecursionError) as e:
        raise damaged(item.key, e) from None


def existing(reader: Union[ringkv.Client, ringkv.Tx], number: str) -> ringkv.Item:
    item = reader.get(RECORDS + tag(number))
    if item is None:
        raise Refused(f"there is no parcel {number!r}")
    return item


def create_indexes(kv: ringkv.Client) -> None:
    """Returns when the indexes have all parcels. It may run again. parcel.go has the same definitions."""
    kv.create_index("parcels-by-depot", RECORDS, ["/depot", "/state", "/since:time"])
    kv.create_index("parcels-by-customer", RECORDS, ["/customer", "/created:time"])
    kv.create_index("parcels-by-deadline", RECORDS, ["/state", "/escalated:boolean", "/deadline:time"])
    kv.create_index("parcels-by-update", RECORDS, ["/state", "/updated:time"])
    kv.create_index("parcels-by-offer", RECORDS, ["/state", "/next_offer:time"], optional=["/next_offer"])


def create(tx: ringkv.Tx, number: str, customer: str, depot: str, deadline: str, price: str = "") -> None:
    """Registers a parcel once, however often it is called. customer is an id: names do not belong in indexes."""
    parse_time(deadline)
    if price and not re.fullmatch(r"(0|[1-9]\d{0,8})(\.\d\d?)?", price, re.ASCII):
        raise Refused(f"the price is {price!r}: write it as in 4.90")
    item = tx.get(RECORDS + tag(number))
    if item is None:
        at = now()
        p = dict(number=number, customer=customer, depot=depot, state="created", since=at, created=at, updated=at, deadline=deadline,
                 escalated=False, scans=[])
        if price:
            p["price"] = price  # as text, because a float would round it
        tx.put_json(RECORDS + tag(number), p)
        tx.append(JOURNALS + tag(number), dict(number=number, id="created", kind="created", depot=depot, time=at), stamp="at")
    elif decode(item)["customer"] != customer:
        raise Refused(f"parcel {number!r} belongs to another customer: use another number")


def scan(tx: ringkv.Tx, number: str, id: str, state: str, depot: str, at: str) -> None:
    """Records a scan once. Scans arrive in any order: the latest by the handheld's clock sets the state, but a delivery is final."""
    if state not in ("sorted", "loaded", "delivered"):
        raise Refused(f"the state is {state!r}: use sorted, loaded or delivered")
    p = decode(existing(tx, number))
    later = parse_time(at) > stored_time(p["since"])
    if id in p["scans"]:
        return
    patch: Parcel = {"scans": [*p["scans"], id], "updated": now()}
    if p["state"] != "delivered" and (state == "delivered" or p["state"] == "created" or later):
        patch.update(state=state, depot=depot, since=at)
        if state == "sorted":
            patch["next_offer"] = now()
    tx.patch(RECORDS + tag(number), patch)  # the fields of other programs keep their bytes
    tx.append(JOURNALS + tag(number), dict(number=number, id="scan " + id, kind=state, depot=depot, time=at), stamp="at")


def escalate(kv: ringkv.Client, item: ringkv.Item) -> None:
    """Does nothing if a scan or another sweeper has changed the record since the query. If it is still due, the next sweep finds it."""
    p = decode(item)
    event = dict(number=p["number"], id="escalated", kind="escalated", depot=p["depot"], time=p["deadline"])
    txn = kv.txn().if_version(item.key, item.version)
    txn.patch(item.key, {"escalated": True, "updated": now()})
    txn.append(JOURNALS + tag(p["number"]), event, stamp="at")
    txn.otherwise().commit()


def remove(kv: ringkv.Client, item: ringkv.Item, due: datetime) -> None:
    """Deletes the journal first, so that sweeps find the parcel until both are gone."""
    # The journal stays until the group has handled it, and a late scan creates it again. In both cases a later sweep removes the parcel.
    journal = JOURNALS + item.key.removeprefix(RECORDS)
    kv.delete_journal(journal, older_than=due, stamp="at", positions=[POSITIONS])
    kv.txn().if_version(item.key, item.version).if_absent(journal).delete(item.key).otherwise().commit()


def each(kv: ringkv.Client, index: str, fn: Callable[[ringkv.Item], None], **query: Any) -> int:
    """Calls fn for the records of a query. It goes on if fn fails, so that one damaged record hides no other, and counts the failures."""
    failures = 0
    for item in kv.query(index, **query):
        try:
            fn(item)
        except (Refused, ringkv.Error) as e:
            print(e, file=sys.stderr)
            failures += 1
    return failures


def sweep(kv: ringkv.Client, at: datetime, retention: timedelta) -> None:
    """Escalates the overdue parcels, and removes delivered ones whose last event is older than retention."""
    # No range includes a field that is absent, or one of another type, such as a deadline of "soon". Further queries report those records.
    lacking: List[Tuple[str, List[Any]]] = [("parcels-by-update", [None]), ("parcels-by-update", ["delivered", None])]
    for state in ("created", "sorted", "loaded"):  # a query has no "not delivered", so each other state gets its own
        each(kv, "parcels-by-deadline", lambda item: escalate(kv, item), equal=[state, False], end=at)
        lacking += [("parcels-by-deadline", [state, None]), ("parcels-by-deadline", [state, False, None])]
    due = at - retention
    each(kv, "parcels-by-update", lambda item: remove(kv, item, due), equal=["delivered"], end=due)

    def report(index: str, **query: Any) -> None:
        each(kv, index, lambda item: print(damaged(item.key, f"it lacks a valid field of {index}"), file=sys.stderr), **query)

    for index, equal in lacking:
        report(index, equal=equal)
    for index in ("parcels-by-deadline", "parcels-by-update"):
        report(index, misfits=True)


def sweep_for_ever(kv: ringkv.Client, days: str) -> None:
    """Needs no lock and keeps no state: what has failed is still in the index."""
    if not days.isdecimal() or int(days) > 65535:
        raise Refused(f"the retention is {days!r}: give 0 to 65535 days")
    while True:
        try:
            sweep(kv, datetime.now(timezone.utc), timedelta(days=int(days)))
        except ringkv.IndexNotFoundError:
            raise
        except ringkv.Error as e:
            print(e, file=sys.stderr)
        time.sleep(1)


def dispatch(kv: ringkv.Client, lease: str) -> None:
    """Offers sorted parcels to drivers. claim moves next_offer to the end of the lease, so one that is still sorted is offered again."""
    if not lease.isdecimal() or not 1 <= int(lease) <= 65535:
        raise Refused(f"the lease is {lease!r}: give 1 to 65535 seconds")
    for item in kv.claim("parcels-by-offer", equal=["sorted"], lease=int(lease)):
        try:
            offer(kv, item)
        except (Refused, ringkv.Error) as e:
            print(e, file=sys.stderr)  # the parcel is due again after the lease


def offer(kv: ringkv.Client, item: ringkv.Item) -> None:
    """Records an event, which "notify" passes on to the depot's drivers. Does nothing if the record has changed since the claim."""
    p = decode(item)
    offers = p.get("offers", 0) + 1
    event = dict(number=p["number"], id=f"offer {offers}", kind="offered", depot=p["depot"], time=now())
    txn = kv.txn().if_version(item.key, item.version)
    txn.patch(item.key, {"offers": offers, "updated": event["time"]})
    txn.append(JOURNALS + tag(p["number"]), event, stamp="at")
    txn.otherwise().commit()


def settle(kv: ringkv.Client, month: str) -> None:
    """Prints a line for each customer with deliveries in a month, in UTC. All lines are true at one point in time, and the sums are exact.

    A price such as "4,90" fails the total, and is not skipped.
    """
    if not re.fullmatch(r"[1-8]\d{3}-(0[1-9]|1[0-2])", month, re.ASCII):
        raise Refused(f"the month is {month!r}: write it as in 2027-03")
    start = parse_time(month + "-01T00:00:00Z")
    end = (start + timedelta(days=31)).replace(day=1)
    where = [ringkv.In("/state", "delivered"), ringkv.Between("/since", start, end)]
    for group in kv.totals(RECORDS, where=where, group_by=["/customer"], of=["/price:decimal"]):
        customer = json.dumps(group.by[0], ensure_ascii=False)
        print(f'{{"customer":{customer},"parcels":{group.count},"priced":{group.of[0].count},"sum":{group.of[0].sum or 0}}}')


def notify(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
    """A line may be printed twice, so its receiver drops duplicates by the number and the id. The count in the transaction is exact."""
    event = entry.json()
    tx.add(NOTICES + event["kind"], 1)
    print(f"{event['number']}\t{event['id']}\t{event['kind']}\n", end="", flush=True)  # one write, because threads share the output


def show(item: ringkv.Item) -> None:
    decode(item)
    print(re.sub("[\r\n]", "", item.text))


def search(kv: ringkv.Client, index: str, **query: Any) -> None:
    if each(kv, index, show, **query):
        raise Refused("the result lacks the damaged records")


def run(kv: ringkv.Client, command: str = "", *args: str) -> None:
    commands: Dict[Tuple[str, int], Callable[[], None]] = {
        ("create-indexes", 0): lambda: create_indexes(kv),
        ("create", 4): lambda: kv.run_transaction(lambda tx: create(tx, *args)),
        ("create", 5): lambda: kv.run_transaction(lambda tx: create(tx, *args)),
        ("scan", 5): lambda: kv.run_transaction(lambda tx: scan(tx, *args)),
        ("show", 1): lambda: show(existing(kv, *args)),
        ("depot", 2): lambda: search(kv, "parcels-by-depot", equal=args),
        ("customer", 1): lambda: search(kv, "parcels-by-customer", equal=args, reverse=True),
        ("notify", 0): lambda: kv.consume(journals=JOURNALS, positions=POSITIONS, effects=[NOTICES], handle=notify, max_lag=MAX_LAG),
        ("sweep", 1): lambda: sweep_for_ever(kv, *args),
        ("dispatch", 1): lambda: dispatch(kv, *args),
        ("settle", 1): lambda: settle(kv, *args),
    }
    if not all(arg and not re.search("[\ud800-\udfff]", arg) for arg in args):
        raise Refused("an argument is empty, or not in UTF-8")
    if (command, len(args)) not in commands:
        raise Refused("usage: parcels.py create-indexes | create NUMBER CUSTOMER DEPOT DEADLINE [PRICE] | "
                      "scan NUMBER ID STATE DEPOT TIME | show NUMBER | depot DEPOT STATE | customer CUSTOMER | notify | sweep DAYS | "
                      "dispatch SECONDS | settle MONTH")
    try:
        commands[command, len(args)]()
    except ringkv.IndexNotFoundError as e:
        raise Refused(f'an index is missing: run "parcels.py create-indexes" with an admin token: {e}') from None


if __name__ == "__main__":
    with ringkv.Client() as client:
        try:
            run(client, *sys.argv[1:])
        except (Refused, ringkv.InvalidRequestError, ringkv.ConditionFailedError, ringkv.MisfitsError) as refusal:
            print(refusal, file=sys.stderr)
            sys.exit(3)
