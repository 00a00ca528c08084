"""Seats that customers hold for two minutes while they pay. No seat is sold twice, and no money is lost.

    python3 seats.py open 100           # 100 seats, free
    python3 seats.py buy Ada 3          # Ada pays for three seats, if she has 30

A free seat has no key below taken/. A held one has a key with a TTL, so it becomes free by itself.
"""

import sys

import ringkv

PRICE = 10


def hold(kv: ringkv.Client, seat: str, customer: str) -> int:
    """Takes a free seat for two minutes. Returns the version of the customer's hold, or 0 for none."""
    try:
        return kv.put("taken/" + seat, "held for " + customer, ttl=120, if_absent=True).version
    except ringkv.ConditionFailedError:
        taken = kv.get("taken/" + seat)
        return taken.version if taken and taken.text == "held for " + customer else 0  # before this program was restarted


def pay(kv: ringkv.Client, seat: str, customer: str, version: int) -> None:
    """Sells a held seat. A ConditionFailedError says that the hold has ended, or that the money is missing."""
    sale = kv.txn().if_version("taken/" + seat, version)  # so a delayed payment cannot use a later hold of the same customer
    sale.put("taken/" + seat, "sold to " + customer)
    sale.add("money/" + customer, -PRICE, min=0).add("till", PRICE).commit()


def release(kv: ringkv.Client, seat: str, customer: str, version: int) -> bool:
    """Ends a hold whose payment was refused, so that no delayed payment can succeed. Returns whether one has succeeded already."""
    kv.txn().if_version("taken/" + seat, version).delete("taken/" + seat).otherwise().commit()
    taken = kv.get("taken/" + seat)
    return taken is not None and taken.text == "sold to " + customer


def buy(kv: ringkv.Client, customer: str, count: int) -> int:
    """Buys up to count seats, and returns how many it got."""
    bought = 0
    for seat in [s.key.replace("seats/", "", 1) for s in kv.list("seats/", keys_only=True)]:
        if bought == count:
            break
        version = hold(kv, seat, customer)
        if not version:
            continue
        try:
            pay(kv, seat, customer, version)
        except ringkv.ConditionFailedError as e:
            if not release(kv, seat, customer, version):
                if e.failed[0].section == "if":
                    continue  # the hold has ended
                break  # no money
        print(f"seat {seat} is sold to {customer}", flush=True)
        bought += 1
    return bought


if __name__ == "__main__":
    with ringkv.Client() as client:
        if sys.argv[1] == "open":
            for number in range(int(sys.argv[2])):
                client.put(f"seats/{number + 1:04}", "")
        else:
            print(f"{sys.argv[2]} has got {buy(client, sys.argv[2], int(sys.argv[3]))} seats")
