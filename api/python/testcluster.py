"""Starts ringkv nodes on loopback for the tests of this directory. "go test ./api/python" runs them: it builds ringkv, and
passes its path in TEST_BINARY and free addresses in TEST_ADDRESSES."""

import atexit
import functools
import http.client
import os
import shutil
import subprocess
import tempfile
import threading
import time
from typing import Callable, List, Optional

PATIENCE = 120.0  # a time limit for waiting that only a failure reaches, also on a busy machine

_addresses = [a for a in os.environ.get("TEST_ADDRESSES", "").split(",") if a]


def free_address() -> str:
    """An address on 127.0.0.1 that nobody uses. It is not given again."""
    if not _addresses:
        raise RuntimeError('no free address is left: run the tests with "go test ./api/python"')
    return _addresses.pop()


def binary() -> str:
    """The ringkv program under test."""
    return os.environ["TEST_BINARY"]


def eventually(what: str, so: Callable[[], bool]) -> None:
    """Waits until so returns True."""
    deadline = time.monotonic() + PATIENCE
    while not so():
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {PATIENCE} s: {what}")
        time.sleep(0.02)


def in_threads(*calls: Callable[[], None]) -> None:
    """Runs each call in a thread. The first exception of one of them is raised."""
    errors: List[BaseException] = []

    def caught(call: Callable[[], None]) -> None:
        try:
            call()
        except BaseException as e:
            errors.append(e)

    threads = [threading.Thread(target=caught, args=(call,)) for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


class Node:
    """One ringkv process."""

    def __init__(self, name: str, directory: str, *flags: str) -> None:
        self.http, self.peer, self.gossip = free_address(), free_address(), free_address()
        self._command = [
            binary(), "serve", "--name", name, "--data-dir", os.path.join(directory, name),
            "--http", self.http, "--peer", self.peer, "--gossip", self.gossip, *flags,
        ]
        self._log = os.path.join(directory, name + ".log")
        self.process: Optional["subprocess.Popen[bytes]"] = None

    def start(self, *flags: str) -> None:
        """Starts the process, with additional flags; later starts have them too."""
        self._command += flags
        with open(self._log, "ab") as log:
            self.process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self) -> None:
        """Ends the process with SIGKILL."""
        if self.process:
            self.process.kill()
            self.process.wait()

    def listens(self) -> bool:
        """Whether the node accepts connections."""
        connection = http.client.HTTPConnection(self.http, timeout=5)
        try:
            connection.connect()
            return True
        except OSError:
            return False
        finally:
            connection.close()

    def ready(self) -> bool:
        """Whether the node serves plain HTTP requests."""
        connection = http.client.HTTPConnection(self.http, timeout=5)
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()


class Cluster:
    """Three nodes that form a cluster."""

    def __init__(self, *flags: str) -> None:
        directory = tempfile.mkdtemp(prefix="ringkv-python-")
        atexit.register(self._remove, directory)
        self.nodes: List[Node] = [Node(f"n{i}", directory, *flags) for i in (1, 2, 3)]
        for node in self.nodes:
            node.start("--expect", "3", "--join", ",".join(n.gossip for n in self.nodes))
        self.wait_ready()
        # Nodes that form a cluster together raise its feature level some seconds later.
        finish = [binary(), "upgrade", "finish", "--node", self.nodes[0].http]
        eventually("the cluster has all features", lambda: subprocess.run(finish, capture_output=True).returncode == 0)

    @property
    def addresses(self) -> List[str]:
        return [node.http for node in self.nodes]

    def wait_ready(self) -> None:
        for node in self.nodes:
            eventually(f"{node.http} is ready", node.ready)

    def restart(self, index: int) -> None:
        """Kills a node, and starts it again. It returns when all nodes serve requests."""
        self.nodes[index].kill()
        self.nodes[index].start()
        self.wait_ready()

    def _remove(self, directory: str) -> None:
        for node in self.nodes:
            node.kill()
        shutil.rmtree(directory, ignore_errors=True)


@functools.lru_cache(maxsize=None)
def shared(*flags: str) -> Cluster:
    """A cluster for all tests of this process that name these flags of serve. It ends with the process."""
    return Cluster(*flags)
