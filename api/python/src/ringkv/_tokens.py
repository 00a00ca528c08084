"""Access tokens. No error may contain one."""

from __future__ import annotations

import re


def _checked_token(text: str, source: str) -> str:
    """Returns an access token without the white space around it. An error names its source, and never the token."""
    if not isinstance(text, str):
        raise TypeError(f"{source} is of type {type(text).__name__}: pass a str")
    token = text.strip()
    if not re.fullmatch("[!-~]*", token):
        raise ValueError(f"{source} contains a character that is not allowed in a header")
    return token


def _redacted(text: str) -> str:
    """Removes access tokens from a text that goes into an error."""
    return re.sub("rkv-[A-Za-z0-9_-]{20,}", "rkv-REDACTED", text)
