"""The Python worker of TestGroupOfGoAndPythonWorkers. It does the same as main.go."""

import hashlib

import ringkv


def handle(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
    chain = tx.get("chain/" + entry.name)
    link = f"{chain.text if chain else ''} {entry.id} {entry.text}"
    tx.put("chain/" + entry.name, hashlib.sha256(link.encode()).hexdigest())
    tx.add(f"share/python/{hashlib.sha256(entry.name.encode()).digest()[0]}", 1)


ringkv.Client(name="python").consume(journals="ledger/", positions="at/", handle=handle, takeover=6)
