"""Notices the threads and tasks that a handler's own code starts.

Those of libraries are left out. They often start on first use, and then serve the whole process.
"""

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache, wraps
from types import FrameType
from typing import Any
from weakref import WeakSet

from weir._calls import in_call
from weir._sql.control_flow import STANDARD_LIBRARY, function_of
from weir._sql.sites import is_application, own_frames

_followed_loops: WeakSet[asyncio.AbstractEventLoop] = WeakSet()


@cache
def follow_threads(before_start: Callable[[threading.Thread], None]) -> None:
    original = threading.Thread.start

    @wraps(original)
    def start(self: threading.Thread) -> None:
        if in_call.get() and is_application(_starter(self, sys._getframe(1))):
            before_start(self)
        original(self)

    setattr(threading.Thread, "start", start)


def follow_tasks(after_start: Callable[[Any], None]) -> None:
    """Applies to the running loop. A task factory would hide the application's own from libraries such as AnyIO."""
    loop = asyncio._get_running_loop()
    if loop is None or loop in _followed_loops:
        return
    original = loop.create_task

    def create_task(coro: Any, **options: Any) -> Any:
        is_followed = in_call.get() and _is_own(coro)
        task = original(coro, **options)
        if is_followed:
            after_start(task)
        return task

    _followed_loops.add(loop)
    with suppress(AttributeError):  # a loop from an extension may be immutable
        setattr(loop, "create_task", create_task)


def _is_own(coroutine: object) -> bool:
    """An installed package belongs to the application if the current task has begun in it."""
    package = function_of(coroutine.cr_code).package if inspect.iscoroutine(coroutine) else STANDARD_LIBRARY
    if package in ("", STANDARD_LIBRARY):
        return not package
    awaiting = [frame.f_code for frame in own_frames() if frame.f_code.co_flags & inspect.CO_COROUTINE]
    return bool(awaiting) and function_of(awaiting[-1]).package == package


def _starter(thread: threading.Thread, frame: FrameType) -> FrameType:
    """Skips the wrappers that tracing libraries put around `start`."""
    while frame.f_back and frame.f_locals.get("self") is thread:
        frame = frame.f_back
    return frame
