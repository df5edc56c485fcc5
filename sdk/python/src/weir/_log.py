"""Passes records to the logger `weir` in a thread of its own, so that a slow log handler cannot delay a renewal."""

import logging
import os
import queue
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partialmethod

MAX_WAITING = 1000
FLUSH_SECONDS = 2.0

_logger = logging.getLogger("weir")


class DeferredLog:
    """Filters and record factories are the application's code too, so even the record is made in that thread."""

    def __init__(self) -> None:
        self._reset()
        os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._waiting: queue.SimpleQueue[Callable[[], None]] | None = None
        self._dropped = 0

    def start(self) -> "queue.SimpleQueue[Callable[[], None]]":
        """Starts the thread unless it runs. That cannot be done at import, which may precede gevent's patches."""
        if self._waiting is None:
            waiting: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
            threading.Thread(target=self._run, args=(waiting,), name="weir log", daemon=True).start()
            self._waiting = waiting
        return self._waiting

    def _log(self, level: int, message: str, *args: object, exc_info: BaseException | None = None) -> None:
        caller = sys._getframe(1)
        code, line, at = caller.f_code, caller.f_lineno, time.time()

        def emit() -> None:
            if not _logger.isEnabledFor(level):
                return
            cause = None if exc_info is None else (type(exc_info), exc_info, exc_info.__traceback__)
            record = _logger.makeRecord(_logger.name, level, code.co_filename, line, message, args, cause, code.co_name)
            record.created = at
            record.msecs = at % 1 * 1000
            _logger.handle(record)

        waiting = self.start()
        if waiting.qsize() < MAX_WAITING or level >= logging.ERROR:
            waiting.put(emit)
        else:
            self._dropped += 1

    info = partialmethod(_log, logging.INFO)
    warning = partialmethod(_log, logging.WARNING)
    error = partialmethod(_log, logging.ERROR)
    critical = partialmethod(_log, logging.CRITICAL)

    def flush(self) -> None:
        """Waits briefly for the earlier records, because the process may be about to exit."""
        handled = threading.Event()
        self.start().put(handled.set)
        handled.wait(FLUSH_SECONDS)

    def _run(self, waiting: "queue.SimpleQueue[Callable[[], None]]") -> None:
        while True:
            with suppress(Exception, SystemExit):  # a broken handler must not silence all later records
                waiting.get()()
                if self._dropped and waiting.qsize() < MAX_WAITING // 2:
                    dropped, self._dropped = self._dropped, 0
                    _logger.warning("dropped %d log records, because the log handlers are too slow", dropped)


log = DeferredLog()
