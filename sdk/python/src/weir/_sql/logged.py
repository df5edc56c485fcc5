"""Notices an exception that a block catches and logs. To the database, that block looks like a poll without work."""

import logging
import sys
from contextvars import ContextVar
from functools import cache
from typing import Any

from weir._calls import in_call
from weir._sql.caught import Caught
from weir._sql.inherited import inherit
from weir._sql.optional import in_optional_step

_listener: ContextVar[Caught | None] = ContextVar("weir_log_listener", default=None)
# The id of the latest one. A reference would keep the variables of its stack alive.
_logged_error: ContextVar[int] = ContextVar("weir_logged_error", default=0)


class LoggedError(Exception):
    """Stands for an error message without an exception."""


class Listening:
    """Passes on the exceptions that the current thread or task logs, or is handling when it logs a warning or worse."""

    def __init__(self, listener: Caught) -> None:
        self._listener = listener
        self._outer = _listener.get()

    def __enter__(self) -> None:
        _install()
        _listener.set(self._listener)

    def __exit__(self, *_: object) -> None:
        _listener.set(self._outer)  # `reset` would raise in another context, where FastAPI ends a dependency


def tell_open_block(error: BaseException) -> bool:
    """Treats an error as if it had been logged. Returns False if the current thread or task is in no block."""
    if listener := _listener.get():
        listener.note_logged(error, logging.WARNING)
    return listener is not None


def note_items(count: int) -> None:
    """Tells the open block what the function of a poll has returned."""
    if listener := _listener.get():
        listener.items = count


def take_logged(error: BaseException) -> bool:
    """Reports, once, whether the current thread or task has just logged the error."""
    is_logged = _logged_error.get() == id(error)
    _logged_error.set(0)
    return is_logged


def _listen(record: logging.LogRecord) -> None:
    error = _error_of(record)
    if error is not None and in_call.get() and not in_optional_step.get():
        _logged_error.set(id(error))
    if listener := _listener.get():
        if error is None and record.levelno >= logging.ERROR:  # formatting its arguments could raise, or run queries
            error = LoggedError(record.msg if isinstance(record.msg, str) else f"see the logger {record.name}")
        listener.note_logged(error, record.levelno)


def _error_of(record: logging.LogRecord) -> BaseException | None:
    """The errors that `asyncio.gather` and futures return are logged outside any `except` clause."""
    places = (record.exc_info, sys.exc_info(), (record.msg,), record.args)
    values = (value for place in places if isinstance(place, tuple) for value in place)
    return next((value for value in values if isinstance(value, BaseException)), None)


@cache
def _install() -> None:
    """A handler on the root logger would miss loggers that do not propagate, and would disable `basicConfig`."""
    inherit(_listener, in_optional_step)
    create = logging.getLogRecordFactory()

    def create_and_listen(*args: Any, **kwargs: Any) -> logging.LogRecord:
        record = create(*args, **kwargs)
        if (record.levelno or 0) >= logging.WARNING:  # `makeLogRecord` has no level
            _listen(record)
        return record

    logging.setLogRecordFactory(create_and_listen)
