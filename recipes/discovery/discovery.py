"""Service discovery: each instance of a service announces its address, and others always know which instances there are.

    python3 discovery.py register shop 10.0.0.7:80
    python3 discovery.py find shop                     # a line with all addresses, and another after each change

An instance is an ephemeral key. It disappears at once if its program ends, and after 10 s if that dies or is cut off.
"""

import signal
import sys
import time
from typing import Dict, Optional

import ringkv

TTL = 10  # long enough to outlive the loss of a node


def register(service: ringkv.Client, address: str) -> None:
    """Announces an address until the program ends."""
    while True:
        try:
            with service.put_ephemeral(address, address, ttl=TTL) as key:
                print("registered", address, flush=True)
                key.done.wait()
                key.check()
        except (ringkv.KeyLostError, ringkv.ConditionFailedError, ringkv.UnavailableError, ringkv.OutcomeUnknownError) as e:
            print(e, file=sys.stderr)  # after a crash, the key of the last run has to expire first
            time.sleep(1)


def find(service: ringkv.Client) -> None:
    """Prints the addresses whenever they change."""
    shown: Optional[str] = None
    while True:
        try:
            with service.watch() as changes:  # before the listing, so that nothing is missed
                versions: Dict[str, int] = {item.key: item.version for item in service.list(keys_only=True)}
                while True:
                    line = " ".join(["instances:", *sorted(versions)])
                    if line != shown:  # most changes are renewals
                        print(line, flush=True)
                        shown = line
                    change = next(changes)
                    if change.version < versions.get(change.key, 0):  # the listing was later
                        continue
                    if change.kind == "put":
                        versions[change.key] = change.version
                    else:
                        versions.pop(change.key, None)
        except (ringkv.CursorTooOldError, ringkv.UnavailableError) as e:
            print(e, file=sys.stderr)


if __name__ == "__main__":
    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: sys.exit())  # leaves the with statements, which delete the key
    with ringkv.Client() as kv:
        if sys.argv[1:2] == ["register"] and len(sys.argv) == 4:
            register(kv.with_prefix(f"services/{sys.argv[2]}/"), sys.argv[3])
        elif sys.argv[1:2] == ["find"] and len(sys.argv) == 3:
            find(kv.with_prefix(f"services/{sys.argv[2]}/"))
        else:
            sys.exit("usage: discovery.py register SERVICE ADDRESS | find SERVICE")
