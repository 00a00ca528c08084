"""An outbox: each committed change leaves a message, and a consumer handles each message exactly once.

    python3 outbox.py order 4711        # stores an order, and a message about it
    python3 outbox.py ship              # packs a parcel for each message until Ctrl-C; several may run

The messages are a journal, to which the transaction of a change appends. The consumer stores its position in the transaction of its
effect, on the condition of the old position. So no effect is lost or doubled, whichever process dies.

An effect outside the cluster, such as a mail, cannot join that transaction. Do it first, and let the receiver drop duplicates by the
id of the order. An entry's number is no such id: after a restore, the numbers of lost entries are used again.
"""

import sys
import time
from typing import Optional

import ringkv

OUTBOX = "outbox/{orders}"
POSITION = "shipping/position"  # of the last message that was handled


def order(kv: ringkv.Client, number: str) -> None:
    """Stores an order once, however often it is called."""
    kv.txn().if_absent("orders/" + number).put("orders/" + number, "new").append(OUTBOX, number).otherwise().commit()


def still_at(kv: ringkv.Client, position: Optional[ringkv.Position]) -> ringkv.Txn:
    """Returns a transaction that requires this stored position."""
    return kv.txn().if_absent(POSITION) if position is None else kv.txn().if_value(POSITION, str(position))


def handle(kv: ringkv.Client, previous: Optional[ringkv.Position], message: ringkv.Entry) -> None:
    """Packs the parcel of a message if the stored position is still the previous one.

    It deletes the previous message, but keeps this one, by which follow notices a restore.
    """
    txn = still_at(kv, previous)
    if previous is not None:
        txn.delete(f"{OUTBOX}/{previous.number:019}")
    txn.put(POSITION, str(message.position)).add("parcels/" + message.text, 1).commit()


def ship(kv: ringkv.Client) -> None:
    """Handles the messages after the stored position, until it fails."""
    stored = kv.get(POSITION)
    position = None if stored is None else ringkv.Position.parse(stored.text)
    try:
        with kv.follow(OUTBOX, position or ringkv.Position.START) as messages:  # START requires message 1
            for message in messages:
                handle(kv, position, message)
                position = message.position
                print(f"message {message.number} has shipped order {message.text}", flush=True)
    except ringkv.TrimmedError:
        still_at(kv, position).commit()  # no loss if another consumer has handled the message: then this fails
        raise


if __name__ == "__main__":
    with ringkv.Client() as client:
        if sys.argv[1] == "order":
            for argument in sys.argv[2:]:
                order(client, argument)
        while sys.argv[1] == "ship":
            try:
                ship(client)
            except ringkv.TrimmedError as error:  # somebody must decide where to continue, as after a restore
                sys.exit(f"{error}\nTo accept the loss: ringkv put {POSITION} {error.first - 1}.0")
            except ringkv.JournalChangedError as error:
                sys.exit(f"{error}\nIf the message was only copied: ringkv put {POSITION} {error.position.number}.0")
            except ringkv.Error as error:  # a node has failed, or another consumer was faster: continue at the stored position
                print(error, file=sys.stderr)
                time.sleep(1)
