"""Notices an exception that a block catches and logs. To the database, that block looks like a poll without work."""

import logging
import sys
from contextvars import ContextVar
from functools import cache
from typing import Any

from weir._calls import must_fence, preparations
from weir._jobs import job_wrappers
from weir._shard import Shard
from weir._sql import background, outer_errors, spawns
from weir._sql.caught import Caught
from weir._sql.inherited import inherit
from weir._sql.messages import error_in_message
from weir._sql.optional import in_optional_step
from weir._sql.row_ids import RowIds

_listener: ContextVar[Caught | None] = ContextVar("weir_log_listener", default=None)


class Listening:
    """Passes on the exceptions that the current thread or task logs, or is handling when it logs a warning or worse."""

    def __init__(self, listener: Caught) -> None:
        self._listener = listener
        self._outer = _listener.get()

    def __enter__(self) -> None:
        _install()
        self._listener.is_open = True  # again, if a session has reconnected
        _listener.set(self._listener)

    def __exit__(self, *_: object) -> None:
        self._listener.is_open = False
        _listener.set(self._outer)  # `reset` would raise in another context, where FastAPI ends a dependency


def tell_open_block(error: BaseException) -> bool:
    """Treats an error as if it had been logged. Returns False if the current thread or task is in no block."""
    if listener := open_block():
        listener.note_logged(error, logging.WARNING)
    return listener is not None


def note_items(count: int) -> None:
    """Tells the open block what the function of a poll has returned."""
    if listener := open_block():
        listener.items = count


def note_success(shard: Shard) -> None:
    """Says that a row has succeeded, so that health takes the handler's caught errors for those of some bad rows.

    Call it where the statements cannot show that, as when one of them stores all results of `asyncio.gather`. Inside a
    block, it counts only if the block commits.
    """
    if listener := open_block():
        listener.has_success = True
    else:
        outer_errors.end_series(shard)


def open_block() -> Caught | None:
    """A task or a pool's function can outlive the block that has started it."""
    listener = _listener.get()
    return listener if listener and listener.is_open else None


def _listen(record: logging.LogRecord) -> None:
    shard = must_fence.get()
    if isinstance(shard, Shard) and not in_optional_step.get():
        RowIds.of(shard).note_failure(record)
    error = _error_of(record)
    if error is not None:
        background.note_logged(error)
    else:
        error = error_in_message(record)
    if error is None:
        _note_warning()
    elif listener := open_block():
        listener.note_logged(error, record.levelno)
    elif isinstance(shard, Shard):
        outer_errors.note_logged(shard, error, record.levelno)


def _note_warning() -> None:
    if in_optional_step.get():
        return
    if listener := open_block():
        listener.warnings += 1
    elif isinstance(shard := must_fence.get(), Shard):
        outer_errors.note_warning(shard)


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


preparations.append(_install)  # by then the application has configured its logging
preparations.append(spawns.follow)
job_wrappers.append(spawns.submit_followed)
