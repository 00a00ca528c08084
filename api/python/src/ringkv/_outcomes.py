"""What became of a write. Both results and errors contain these values."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Written:
    """The result of a put or delete."""

    version: int  # 0 after a delete
    replayed: bool  # an earlier call with the same idempotency key did it; the key may have changed since


@dataclass(frozen=True)
class Failure:
    """Why a transaction failed."""

    section: str  # "if", "then" or "else"
    index: int  # of the condition or operation in its section
    key: str  # of a range: its prefix
    version: int  # the key's current version, 0 if it is absent
    code: str  # of an operation, such as "bound", "absent" or "replaces_array"; api/PROBLEMS.md lists all under condition_failed
    count: int = 0  # of if_count: the keys in the range; counting stops at max + 1
    field: str = ""  # with "replaces_array": the JSON Pointer of the array
