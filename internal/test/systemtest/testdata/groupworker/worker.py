"""The Python worker of the system tests. It does the same as main.go."""

import hashlib
import signal
import sys
import threading

import ringkv

kv, stop = ringkv.Client(name="python"), threading.Event()


def handle(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
    while entry.text == "hang" and not kv.exists("healed"):
        if stop.wait(0.2):
            raise InterruptedError
    chain = tx.get("chain/" + entry.name)
    link = f"{chain.text if chain else ''} {entry.id} {entry.text}"
    tx.put("chain/" + entry.name, hashlib.sha256(link.encode()).hexdigest())
    tx.add(f"share/python/{hashlib.sha256(entry.name.encode()).digest()[0]}", 1)


signal.signal(signal.SIGTERM, lambda *_: stop.set())
max_lag = float(sys.argv[1]) if len(sys.argv) > 1 else None
kv.consume(journals="ledger/", positions="at/", effects=["chain/", "share/"], handle=handle, takeover=6, max_lag=max_lag, stop=stop)
