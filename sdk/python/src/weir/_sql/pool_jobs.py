"""Reports the errors of a thread pool's jobs that nothing reads. A future keeps such an error without any message."""

import math
import sys
import threading
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from functools import partial
from typing import Any

from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import background
from weir._sql.failing import Attempt
from weir._sql.optional import is_optional
from weir._sql.paths import was_in_loop
from weir._sql.sites import outward

_KIND = "a job of a thread pool"


def follow(shard: Shard, future: Future[Any], work: Hashable) -> None:
    """`work` identifies the job's function."""
    if type(future) is not Future:  # another library has replaced it
        return
    errors = ownership_of(shard).attachments.setdefault((_UnreadErrors, work), _UnreadErrors(work))
    background.clear(shard, errors)
    vars(future)["on_error_read"] = partial(errors.note_read, shard)
    future.__class__ = _WatchedFuture
    future.add_done_callback(partial(errors.note_end, shard, Attempt(shard, _KIND, work)))


class _UnreadErrors:
    """Covers the jobs of one function. Each is a consumer that should keep running, or handles some rows and ends."""

    def __init__(self, work: Hashable) -> None:
        self._work = work
        self._lock = threading.Lock()  # a future wakes its reader before it calls its callbacks
        self._has_returned = False
        self._read_at = -math.inf

    def note_end(self, shard: Shard, attempt: Attempt, future: Future[Any]) -> None:
        if future.cancelled():
            return
        error = Future.exception(future)
        with self._lock:
            if error is None:
                self._has_returned = True
                self._clear(shard)
            # A handler that has read one error of a batch often drops the others, as `Executor.map` does.
            elif attempt.began > self._read_at and not is_optional(error):
                attempt.doubted(error)
                if not self._has_returned and was_in_loop(error):
                    background.warn_of_end(shard, self, _KIND, error, now())

    def note_read(self, shard: Shard) -> None:
        with self._lock:
            self._read_at = now()
            self._clear(shard)

    def _clear(self, shard: Shard) -> None:
        background.clear(shard, self)
        Attempt(shard, _KIND, self._work).succeeded()


class _WatchedFuture(Future[Any]):
    on_error_read: Callable[[], None]

    def result(self, timeout: float | None = None) -> Any:
        try:
            self.exception(timeout)
            return super().result()
        finally:
            del self  # or the traceback would form a reference cycle with the future

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        if error is not None and not _in_callback():
            self.on_error_read()
        return error


def _in_callback() -> bool:
    """A future's callback usually just logs the error, so the handler does not learn of it."""
    callers = outward(sys._getframe(1))
    return any(frame.f_code.co_name in ("_invoke_callbacks", "add_done_callback") for frame in callers)
