"""An outbox: a message leaves the cluster if, and only if, the change that it tells of was committed.

    python3 outbox.py order 4711        # stores an order, and a message about it
    python3 outbox.py send              # sends messages until Ctrl-C; a second one takes over if this one dies

A message is stored in the transaction of its change, and deleted after it was sent. If the sender dies between the two, the
message is sent again. So the receiver must ignore a message whose id it has seen.
"""

import sys
import time
import uuid

import ringkv


def order(kv: ringkv.Client, number: str) -> None:
    """Stores an order once, however often it is called."""
    message = f"outbox/{time.time_ns()}-{uuid.uuid4().hex[:8]}"
    kv.txn().if_absent("orders/" + number).put("orders/" + number, "new").put(message, "new order " + number).otherwise().commit()


def send(identity: str, text: str) -> None:
    """Sends a message: by mail, to a queue, to another service."""
    print(identity, text, flush=True)


def send_all(kv: ringkv.Client) -> None:
    """Sends messages for ever, in about the order in which they were stored."""
    with kv.lock("outbox", ttl=10) as lock, kv.watch("outbox/") as changes:
        while True:
            for message in kv.list("outbox/"):
                lock.check()
                send(message.key.replace("outbox/", "", 1), message.text)
                kv.delete(message.key)
            changes.poll()
            while changes.poll(0):
                pass


if __name__ == "__main__":
    with ringkv.Client() as client:
        if sys.argv[1] == "order":
            for argument in sys.argv[2:]:
                order(client, argument)
        while sys.argv[1] == "send":
            try:
                send_all(client)
            except ringkv.LockLostError:
                pass  # another process sends now: wait again
