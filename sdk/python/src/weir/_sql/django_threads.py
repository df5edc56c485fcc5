"""Makes a function that a handler passes to a thread or a thread pool a part of that handler.

A thread has its own connections, so its writes would be neither fenced nor rejected.
"""

import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from contextvars import ContextVar
from functools import partial, wraps
from types import FrameType
from typing import Any

from weir._calls import in_call, must_fence
from weir._sql import django_writes
from weir._sql.sites import is_application

# Copying the whole context would also change what the application and Django see in the thread.
_INHERITED: tuple[ContextVar[Any], ...] = (in_call, must_fence, django_writes.allowed)


def install() -> None:
    _wrap_submit()
    _wrap_start()


def _wrap_submit() -> None:
    original = ThreadPoolExecutor.submit

    @wraps(original)
    def submit(pool: ThreadPoolExecutor, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if in_call.get():
            function = _inheriting(function)
        return original(pool, function, *args, **kwargs)

    setattr(ThreadPoolExecutor, "submit", submit)


def _wrap_start() -> None:
    """Leaves out the threads of libraries. Those often start on first use, and then serve the whole process."""
    original = threading.Thread.start

    @wraps(original)
    def start(self: threading.Thread) -> None:
        if in_call.get() and is_application(_starter(self, sys._getframe(1))):
            setattr(self, "run", _inheriting(self.run))
        original(self)

    setattr(threading.Thread, "start", start)


def _starter(thread: threading.Thread, frame: FrameType) -> FrameType:
    """Skips the wrappers that tracing libraries put around `start`."""
    while frame.f_back and frame.f_locals.get("self") is thread:
        frame = frame.f_back
    return frame


def _inheriting(function: Callable[..., Any]) -> Callable[..., Any]:
    return partial(_run, [variable.get() for variable in _INHERITED], function)


def _run(values: list[Any], function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with ExitStack() as restore:
        for variable, value in zip(_INHERITED, values):
            restore.callback(variable.reset, variable.set(value))
        return function(*args, **kwargs)
