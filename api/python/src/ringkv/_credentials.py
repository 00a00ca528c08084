"""The access token of a client, and the authorities that it trusts. Both may be replaced while the program runs."""

from __future__ import annotations

import hashlib
import os
import re
import socket
import ssl
from typing import Any, List, Optional

from ._answer import _redacted


class _TLS:
    """How to recognise the nodes of a secured cluster."""

    def __init__(self, ca: Optional[str]) -> None:
        self._ca = os.path.abspath(ca) if ca else ""  # the program may change its directory
        self._text = b""  # of the file when it was last read again
        self._read()

    def _read(self) -> None:
        try:
            context = ssl.create_default_context(cafile=self._ca or None)
        except ssl.SSLError as e:
            raise ValueError(f"{self._ca} has no certificates in PEM ({e}): write it with \"ringkv ca\"") from None
        certificates: List[Any] = context.get_ca_certs() if self._ca else []
        names = [value for c in certificates for part in c["subject"] for name, value in part if name == "commonName"]
        ours = bool(names) and all(name.startswith("ringkv HTTPS") for name in names)
        self.context, self.server = context, "ringkv.internal" if ours else ""  # the name in all certificates that nodes make

    def reread(self) -> bool:
        """Reads the file again, and returns whether it could be used. Otherwise it is being replaced, and the old authorities stay."""
        if not os.path.isfile(self._ca):  # a pipe would block
            return False
        try:
            with open(self._ca, "rb") as file:
                text = file.read()
            if text != self._text:  # a new context ends all kept connections
                self._read()
                self._text = text
        except (OSError, ValueError):
            return False
        return True

    def secure(self, sock: socket.socket, host: str) -> ssl.SSLSocket:
        """Does the handshake. After an error the socket is closed."""
        return self.context.wrap_socket(sock, server_hostname=self.server or host)


def _checked_token(text: str, source: str) -> str:
    """Returns an access token without the white space around it. An error names its source, and never the token."""
    if not isinstance(text, str):
        raise TypeError(f"{source} is of type {type(text).__name__}: pass a str")
    token = text.strip()
    if not re.fullmatch("[!-~]*", token):
        raise ValueError(f"{source} contains a character that is not allowed in a header")
    return token


def _principal(token: str) -> str:
    """Returns a text that is the same for two access tokens only if they share their idempotency keys."""
    match = re.fullmatch("rkv-.{43}-([0-9a-f]{16})", token)
    return match[1] if match else hashlib.sha256(token.encode()).hexdigest()[:16]  # the token's ID


class _Credentials:
    """The token and the authorities of a client. The defaults come from the environment."""

    def __init__(self, ca: Optional[str], token: Optional[str], token_file: Optional[str]) -> None:
        env = os.environ.get
        if token is None:
            self.file = token_file or env("RINGKV_TOKEN_FILE") or ""
            self.token = "" if self.file else _checked_token(env("RINGKV_TOKEN", ""), "RINGKV_TOKEN")
        else:
            self.file = token_file or ""
            self.token = _checked_token(token, "the token")
        if self.file:
            self.file = os.path.abspath(self.file)  # the program may change its directory
        if self.file and not self.token:
            self.token = self.read_token()
        ca = ca or env("RINGKV_CA")
        self.tls = _TLS(ca) if ca or self.token else None

    def read_token(self) -> str:
        try:
            with open(self.file, "rb") as file:
                raw = file.read(65537)
        except OSError as e:
            e.filename = _redacted(self.file)  # the token itself may have been given in place of its file
            raise
        if len(raw) > 65536:
            raise ValueError(f"the token file {self.file} is larger than 65536 bytes")
        text = raw.decode("utf-16" if raw[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")  # as Windows saves it
        token = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#")).strip()
        if not token:
            raise ValueError(f"the token file {self.file} is empty")
        return _checked_token(token, f"the token file {self.file}")

    def replaced(self, sent: str, status: int) -> bool:
        """Takes the status of an answer to a request with the token sent. Returns whether that was refused, and there is another.

        Nodes refuse with 429 once an address has sent many wrong tokens.
        """
        if status not in (401, 403, 429) or not os.path.isfile(self.file):  # a pipe would block
            return False
        if self.tls:
            self.tls.reread()  # tokens are revoked after a secret has leaked: its authority must go too
        try:
            self.token = token = self.read_token()
        except (OSError, ValueError):  # it is being replaced; the error of the request says enough
            token = self.token
        return token != sent
