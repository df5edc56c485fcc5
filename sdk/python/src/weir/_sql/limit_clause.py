"""Reads the LIMIT of a query, which may be a literal or a parameter in any driver's style."""

import re
from contextlib import suppress
from typing import Any

# Every statement is searched, and a bulk insert can have megabytes.
SEARCHED_TAIL = 4000

_VALUE = r"\d+|\$\d+|\?|%s|%\(\w+\)s|:\w+"
_LIMIT = re.compile(rf"\bLIMIT\s+(?:(?:{_VALUE})\s*,\s*)?({_VALUE})".encode(), re.IGNORECASE)
# psycopg 3 has already encoded its parameters, as text or as integers of three sizes.
_ZEROS = (b"0", bytes(2), bytes(4), bytes(8))


def has_zero_limit(sql: str | bytes, parameters: object) -> bool | None:
    """Returns None without a LIMIT, and also without a WHERE, since such a query may only ask for the columns."""
    tail = sql[-SEARCHED_TAIL:]
    text = tail.encode("ascii", "replace") if isinstance(tail, str) else tail
    upper = text.upper()
    start = upper.find(b"LIMIT")
    if start < 0 or b"WHERE" not in upper:
        return None
    for clause in _LIMIT.finditer(text, start):
        rest = text[clause.end():]
        is_in_string = rest.replace(b"\\'", b"").count(b"'") % 2
        with suppress(LookupError, TypeError, ValueError):  # the driver reports wrong parameters
            if not is_in_string and _is_zero(_value_of(clause[1], rest, parameters)):
                return True
    return False


def _value_of(token: bytes, rest: bytes, parameters: Any) -> object:
    if token.isdigit():
        return token
    if token.startswith(b"$"):
        return parameters[int(token[1:]) - 1]
    if token in (b"?", b"%s"):
        return parameters[-1 - rest.replace(b"%%", b"").count(token)]
    name = token[1:] if token.startswith(b":") else token[2:-2]
    return parameters[name.decode()]


def _is_zero(value: object) -> bool:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return value in _ZEROS
    return isinstance(value, int) and value == 0
