"""An outbox: each committed change leaves a message, and a consumer handles each message exactly once.

    python3 outbox.py order 4711        # stores an order, and a message about it
    python3 outbox.py ship              # packs a parcel for each message until Ctrl-C; several may run
    python3 outbox.py trim              # deletes the messages that are handled; run it from a scheduler

The messages are a journal, to which the transaction of a change appends. consume stores the position in the transaction of the
effect. So no effect is lost or doubled, whichever process dies. "ringkv journal list outbox/ --positions shipping/" shows the backlog.

An effect outside the cluster, such as a mail, cannot join that transaction. Do it first, and let the receiver drop duplicates by the
id of the order. An entry's number is no such id: after a restore, the numbers of lost entries are used again.
"""

import sys

import ringkv

OUTBOX = "outbox/{orders}"


def order(kv: ringkv.Client, number: str) -> None:
    """Stores an order once, however often it is called."""
    kv.txn().if_absent("orders/" + number).put("orders/" + number, "new").append(OUTBOX, number).otherwise().commit()


def pack(tx: ringkv.Tx, message: ringkv.GroupEntry) -> None:
    """Packs the parcel of a message."""
    tx.add("parcels/" + message.text, 1)
    print("packing order", message.text, flush=True)  # may be printed twice, but only one transaction commits


if __name__ == "__main__":
    with ringkv.Client() as client:
        if sys.argv[1] == "order":
            for argument in sys.argv[2:]:
                order(client, argument)
        elif sys.argv[1] == "ship":
            client.consume(journals="outbox/", positions="shipping/", effects=["parcels/"], handle=pack)
        elif sys.argv[1] == "trim":  # naming the group keeps all messages until it exists
            client.trim(OUTBOX, keep=1, positions=["shipping/"])
