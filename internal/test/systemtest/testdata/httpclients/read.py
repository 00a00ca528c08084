"""Reads lines "CLIENT URL", gets the URL on the connection that it keeps for that line, and prints the status or the error."""

import http.client
import sys
import urllib.parse
import urllib.request
from typing import Callable, Dict

import requests
import urllib3


def reader(client: str, url: str) -> Callable[[], int]:
    """Returns a function that reads the URL, and returns the status."""
    if client == "urllib":
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return lambda: int(opener.open(url).status)
    if client == "urllib3":
        pool = urllib3.PoolManager()
        return lambda: int(pool.request("GET", url).status)
    if client == "requests":
        session = requests.Session()
        session.trust_env = False
        return lambda: int(session.get(url).status_code)
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc)

    def read() -> int:
        connection.request("GET", parts.path)
        response = connection.getresponse()
        response.read()
        return response.status

    return read


kept: Dict[str, Callable[[], int]] = {}
for line in sys.stdin:
    if line not in kept:
        kept[line] = reader(*line.split())
    try:
        print(kept[line](), flush=True)
    except (OSError, http.client.HTTPException, urllib3.exceptions.HTTPError) as e:
        print(type(e).__name__, flush=True)
