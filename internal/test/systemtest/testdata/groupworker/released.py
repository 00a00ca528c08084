"""The worker of TestWriteReleasedData, which runs it with the ringkv.py of a release. It leaves its group when its input ends."""

import sys
import threading

import ringkv


def handle(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
    if entry.name == "{failing}" and entry.text == "2":
        raise ValueError("no such address")
    done = tx.get("shipping/done/" + entry.name)
    tx.put("shipping/done/" + entry.name, (done.text if done else "") + entry.text)


def await_end() -> None:
    sys.stdin.read()
    stop.set()


stop = threading.Event()
threading.Thread(target=await_end, daemon=True).start()
ringkv.Client(name="shipping").consume(journals="orders/", positions="shipping/at/", handle=handle, stop=stop)
