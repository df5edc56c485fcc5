"""Reads the log messages that have no exception. Most HTTP clients return a status instead of raising one."""

import logging
import re
from contextlib import suppress
from http import HTTPStatus

from weir._sql.paths import Path

MAX_MESSAGE = 500
_HTTP_ERROR = re.compile(
    r"\b(?:http|status|status_code|code|returned|responded|response|(?:responded|failed) with|failed:)"
    r"\W{1,3}([45]\d\d)\b(?! rows| items| bytes| ms)", re.IGNORECASE,
)
# A lookup, a skipped duplicate and a client that works at its rate limit can get these all day.
_ORDINARY_STATUSES = {"404", "409", "429"}
_STATUS_TESTS = ("ok", "is_success", "is_error", "status_code", 200, 201, 202, 204, 299, 300, 400, 500)


class LoggedError(Exception):
    """Stands for an error message without an exception."""


def error_in_message(record: logging.LogRecord) -> LoggedError | None:
    text = _text_of(record)[:MAX_MESSAGE]
    statuses = set(_HTTP_ERROR.findall(text)) - _ORDINARY_STATUSES
    return LoggedError(text) if record.levelno >= logging.ERROR or statuses else None


def tests_http_status(error: BaseException, check: Path) -> bool:
    """A row that passes such a condition of a message has succeeded. Any other may only choose the last attempt."""
    if not isinstance(error, LoggedError) or not check or not _HTTP_ERROR.search(str(error)):
        return False
    function, position = check[-1]
    line = [step for step in function.instructions if function.position_of(step.offset)[0] == position[0]]
    is_only_test = sum(len(function.graph[step.offset]) > 1 for step in line) == 1
    return is_only_test and any(step.opname.startswith("LOAD_") and step.argval in _STATUS_TESTS for step in line)


def _text_of(record: logging.LogRecord) -> str:
    if not isinstance(record.msg, str):
        return f"see the logger {record.name}"
    with suppress(TypeError, ValueError, OverflowError):
        if record.args and isinstance(record.args, tuple):
            return record.msg % tuple(map(_printable, record.args))
    return record.msg


def _printable(value: object) -> object:
    """Keeps only numbers and statuses. Text may hold a secret, which the application's log filters remove too late."""
    if isinstance(value, HTTPStatus):
        return value.value
    if type(value) is str and (status := re.fullmatch(r"\d{3}", value) or _HTTP_ERROR.search(value[:MAX_MESSAGE])):
        return status[0]
    return value if type(value) in (int, float, bool) else f"<{type(value).__name__}>"
