"""A copy of a cluster's keys in SQLite, in which every query sees whole transactions.

    python3 sqlite_copy.py copy.db /mnt/safe/ringkv --prefix acct/     # until Ctrl-C; the next run continues
    sqlite3 copy.db 'SELECT sum(value) FROM keys'
    sqlite3 copy.db 'SELECT key FROM keys WHERE CAST(value AS INTEGER) > 1000000'

It reads the cluster's archive with "ringkv archive changes", which gets all arguments after the database. Each restore point becomes
one SQLite transaction, together with its cursor. So the copy stays consistent even if this program is killed.

A key or value is TEXT if it is UTF-8, and otherwise a BLOB. SQLite sorts all text above all numbers, so a comparison needs the CAST.
The table position has the time of the copy.

The cursor belongs to one cluster and one prefix. After a restore into a new cluster, delete the database: the next run rebuilds it.
"""

from __future__ import annotations

import base64
import json
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterable
from typing import Any

USAGE_ERROR = 2  # ringkv's exit code, also for a cursor that it cannot use

SCHEMA = """
PRAGMA journal_mode = WAL;    -- queries do not block the copy, and it does not block them
PRAGMA synchronous = NORMAL;  -- a power failure may lose the last transactions, but their cursors too
CREATE TABLE IF NOT EXISTS keys (key PRIMARY KEY NOT NULL, value NOT NULL, version INTEGER NOT NULL, content_type);
CREATE TABLE IF NOT EXISTS position (id INTEGER PRIMARY KEY CHECK (id = 1), cursor TEXT, time TEXT, number INTEGER);
"""


def member(event: dict[str, Any], name: str) -> str | bytes | None:
    """Returns a member that is text, or base64 under its name with _b64."""
    if name + "_b64" in event:
        return base64.b64decode(event[name + "_b64"])
    return event.get(name)


def stored_cursor(db: sqlite3.Connection) -> str | None:
    """Returns the cursor of the last restore point in the copy."""
    row = db.execute("SELECT cursor FROM position").fetchone()
    return str(row[0]) if row else None


def apply(db: sqlite3.Connection, cursor: str | None, lines: Iterable[bytes]) -> None:
    """Applies the lines that follow a cursor. It leaves the transaction of an incomplete restore point uncommitted."""
    for line in lines:
        if not line.endswith(b"\n"):  # ringkv was killed within a line
            return
        event = json.loads(line)
        if not db.in_transaction:
            db.execute("BEGIN IMMEDIATE")
            if stored_cursor(db) != cursor:  # older changes on top of newer ones would tear transactions
                sys.exit("another process writes to this copy: run only one")
        if event["event"] == "reset":
            db.execute("DELETE FROM keys")
        elif event["event"] == "put":
            row = (member(event, "key"), member(event, "value"), event["version"], member(event, "content_type"))
            db.execute("INSERT OR REPLACE INTO keys VALUES (?, ?, ?, ?)", row)
        elif event["event"] == "delete":
            db.execute("DELETE FROM keys WHERE key = ?", (member(event, "key"),))
        elif event["event"] == "commit":
            cursor = event["cursor"]
            db.execute("INSERT OR REPLACE INTO position VALUES (1, ?, ?, ?)", (cursor, event["time"], event["number"]))
            db.execute("COMMIT")


def follow(db: sqlite3.Connection, arguments: list[str]) -> int:
    """Keeps the copy up to date until ringkv exits, and returns its exit code."""
    cursor = stored_cursor(db)
    command = ["ringkv", "archive", "changes", "--initial", "--follow", *(["--after", cursor] if cursor else []), *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as ringkv:
        try:
            apply(db, cursor, ringkv.stdout or [])
            return ringkv.wait()
        finally:
            ringkv.kill()


def main(arguments: list[str]) -> int:
    """Opens the database, and follows the archive."""
    if len(arguments) < 2 or arguments[0].startswith("-"):
        print("usage: sqlite_copy.py DATABASE TARGET [--prefix PREFIX] [--key-file FILE]", file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that ringkv ends too
    try:
        db = sqlite3.connect(arguments[0], timeout=60, isolation_level=None)
        try:
            db.executescript(SCHEMA)
            code = follow(db, arguments[1:])
            if code == USAGE_ERROR and stored_cursor(db):
                print(f"If the cursor is of another cluster or prefix, delete {arguments[0]}: the next run rebuilds it", file=sys.stderr)
            return code
        finally:
            db.close()  # rolls back an open transaction
    except sqlite3.Error as error:
        sys.exit(f"{arguments[0]}: {error}")
    except FileNotFoundError:
        sys.exit("ringkv was not found: add its directory to PATH")
    except KeyboardInterrupt:
        return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
