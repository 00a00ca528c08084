"""The HTTP connections to one node."""

from __future__ import annotations

import ipaddress
import math
import os
import socket
import ssl
import time
import urllib.parse
from typing import Callable, Dict, List, Optional, Tuple

from ._answer import _Answer, _NotRingkv, _Unnamed, _WrongCluster
from ._credentials import _TLS
from ._deadlines import _CONNECT, _share
from ._http import _read_response, _request_head

_PIECE = 1 << 16  # A connection receives up to so many bytes at a time, and sends a body up to that size together with its head.


class _Connection:
    """A kept connection to one node."""

    def __init__(self, host: str, port: int, tls: Optional[_TLS]) -> None:
        self.sock: Optional[socket.socket] = None  # It is None before connect and after close.
        self.host, self.port, self._tls = host, port, tls
        self.process = os.getpid()
        self.used = 0.0  # when the last answer came
        self.cluster = ""  # that the other end has named to verify
        self.headerless = False  # the node omits Ringkv-Cluster: it is no member yet, or a proxy removes it
        name = f"[{host.partition('%')[0]}]" if ":" in host else host if host.isascii() else host.encode("idna").decode()
        self.authority = name if port == (443 if tls else 80) else f"{name}:{port}"  # This is the header Host.

    def connect(self, timeout: float) -> socket.socket:
        try:
            return self._dial(timeout)
        except ssl.SSLCertVerificationError:
            if not (self._tls and self._tls.reread()):
                raise
        return self._dial(timeout)

    def _dial(self, timeout: float) -> socket.socket:
        self.sock = socket.create_connection((self.host, self.port), timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls:
            self.sock = self._tls.secure(self.sock, self.host)
        return self.sock

    def close(self) -> None:
        sock, self.sock = self.sock, None
        if sock:
            sock.close()

    __del__ = close

    def usable(self) -> bool:
        """Whether the node has kept it open. A child process must not use the connections of its parent."""
        if self.sock is None or self.process != os.getpid() or time.monotonic() - self.used > 60:
            return False
        if self._tls and isinstance(self.sock, ssl.SSLSocket) and self.sock.context is not self._tls.context:
            return False  # its authority may have leaked, so it must not get the next token
        self.sock.settimeout(0)
        try:
            socket.socket.recv(self.sock, 1, socket.MSG_PEEK)
            return False  # the end of the stream, the close_notify of TLS, or an answer that nobody has asked for
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            return False

    def ping(self, timeout: float) -> None:
        """Raises an OSError if the node does not answer in time. A frozen one still accepts connections."""
        self._get("/healthz", {}, timeout)

    def identify(self, headers: Dict[str, str], timeout: float) -> Tuple[str, int]:
        """Returns the cluster of the node at the other end, "" if it does not tell, and the status of that answer.

        Raises an OSError unless a node answers. The last path is for a proxy that forwards only requests for keys.
        """
        for target in ("/healthz", "/v1/cluster", "/v1/kv/"):
            answer = self._get(target, headers, timeout)
            found, fields = answer.headers.get("ringkv-cluster"), answer.fields()
            self.headerless, self.used = found is None, time.monotonic()
            if found or "cluster_id" in fields or answer.problem():
                return str(found or fields.get("cluster_id", "")), answer.status
        raise _NotRingkv(answer)

    def verify(self, cluster: str, headers: Dict[str, str], timeout: float) -> None:
        """Raises an OSError unless a node of this cluster answers. A proxy may remove the header by which a request names one."""
        found, status = self.identify(headers, timeout)
        if not found:
            raise _Unnamed(status)
        if found != cluster:
            raise _WrongCluster()
        self.cluster = cluster

    def _get(self, target: str, headers: Dict[str, str], timeout: float) -> _Answer:
        sock = self.sock or self.connect(timeout)
        sock.settimeout(timeout)
        sock.sendall(_request_head("GET", target, self.authority, headers, None))
        status, fields, body, reusable = _read_response(lambda: sock.recv(_PIECE))
        if not reusable:  # a proxy closes it
            self.close()
            self.connect(timeout)
        return _Answer(status, fields, body)


class _Node:
    """One node, with its idle connections. All threads may use it: each step is atomic."""

    def __init__(self, name: str, tls: Optional[_TLS]) -> None:
        if not isinstance(name, str):
            raise TypeError("nodes are arguments of their own: Client(*nodes)")
        scheme = "https" if tls else "http"
        url = urllib.parse.urlsplit(name if "://" in name else f"{scheme}://{name}")
        if not url.hostname or not url.port or url.path.strip("/") or url.query or url.username:
            raise ValueError(f"node {name!r}: want host:port")
        if url.scheme == "https" and not tls:
            raise ValueError(f"node {name!r}: https needs ca or a token: pass ca and token_file, or set RINGKV_CA and RINGKV_TOKEN_FILE")
        if url.scheme != scheme:
            raise ValueError(f"node {name!r}: want {scheme}://, because there is {'a' if tls else 'no'} ca or token")
        self.host, self.port, self._tls = url.hostname, url.port, tls
        self.address = url.netloc
        self.cluster = ""  # the id of the cluster that the address must lead to; "" if the program has named the address
        self.idle: List[_Connection] = []
        self.accepted = False  # it has led to the client's cluster at some time
        self.failures = 0  # in a row
        self.heard = 0.0  # when it last answered
        self.retry_at = 0.0  # until then, others are asked first
        self.bulk_at = -math.inf  # It was last chosen for bulk work then.
        self.other_clients_at = -math.inf  # This is the time of its last response to bulk work, if that has reported other clients.

    def unspecified(self) -> bool:
        """Whether the address says only that the node listens everywhere."""
        try:
            return ipaddress.ip_address(self.host).is_unspecified
        except ValueError:
            return False

    def belongs_to(self, cluster: str) -> None:
        """Notes that a cluster has named this address. Failures in another cluster do not count."""
        if cluster != self.cluster:
            self.cluster = cluster
            self.answered()

    def new(self) -> _Connection:
        return _Connection(self.host, self.port, self._tls)

    def connect(self, deadline: float, headers: Dict[str, str], follow: Callable[[_Node, str, float], None]) -> _Connection:
        """Returns a connection for requests with these headers. A node of the client's cluster has answered on it.

        If the headers name no cluster, follow gets the one at the other end of a new connection, and raises if that is a wrong one.
        """
        cluster = headers.get("Ringkv-Cluster", "")
        while self.idle:
            try:
                connection = self.idle.pop()
            except IndexError:
                break
            if connection.cluster == cluster and connection.usable():
                return connection
            connection.close()
        connection = self.new()
        timeout = _share(deadline, 4, _CONNECT)
        try:
            if cluster:
                connection.verify(cluster, headers, timeout)
            else:
                follow(self, connection.identify(headers, timeout)[0], deadline)
        except OSError:
            connection.close()
            raise
        return connection

    def keep(self, connection: _Connection) -> None:
        connection.used = time.monotonic()
        self.idle.append(connection)

    def answered(self) -> None:
        self.failures, self.retry_at, self.heard = 0, 0.0, time.monotonic()

    def check(self, silence: float) -> None:
        """Raises an OSError if the node is frozen. An answer to another thread is proof enough: in a crowd, health checks time out."""
        began = time.monotonic()
        try:
            if began - self.heard >= silence:
                self.new().ping(min(_CONNECT, silence))
        except OSError:
            if self.heard < began:
                raise

    def failed(self, cause: Optional[Exception] = None) -> None:
        """Notes that the node did not answer: others are asked first, for a time that grows. It grows faster if asking costs a timeout."""
        self.failures += 5 if isinstance(cause, socket.timeout) else 1
        self.retry_at = time.monotonic() + min(0.25 * 2 ** min(self.failures, 7), 30.0)
        self.close()

    def close(self) -> None:
        while self.idle:
            try:
                self.idle.pop().close()
            except IndexError:
                return


def _shut_down(sock: socket.socket) -> None:
    """Ends a connection for all threads and processes that have it."""
    try:
        socket.socket.shutdown(sock, socket.SHUT_RDWR)
    except OSError:
        pass  # it has ended already
