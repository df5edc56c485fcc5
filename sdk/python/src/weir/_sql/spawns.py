"""Notices the threads, tasks and jobs that a handler's own code starts.

Those of libraries are left out. They often start on first use, and then serve the whole process.
"""

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from contextlib import suppress
from functools import cache, partial, wraps
from types import FrameType
from typing import Any
from weakref import WeakSet

from weir._calls import in_call, must_fence
from weir._shard import Shard, ownership_of
from weir._sql import background, pool_jobs, task_errors
from weir._sql.control_flow import STANDARD_LIBRARY, function_of
from weir._sql.failing import Attempt
from weir._sql.inherited import inheriting
from weir._sql.new_job import NewJob, follow_caller
from weir._sql.optional import in_optional_step, is_optional
from weir._sql.sites import code_of, is_application, outward, own_frames

_followed_loops: WeakSet[asyncio.AbstractEventLoop] = WeakSet()


def follow() -> None:
    """A bug of a new release often ends a consumer at its first row, before it has used any block."""
    follow_threads()
    _follow_tasks()
    if shard := _current_shard():
        follow_caller(shard)


@cache
def follow_threads() -> None:
    """Also makes each thread a part of its handler, whose logged errors count and whose writes need the fence."""
    original = threading.Thread.start

    @wraps(original)
    def start(self: threading.Thread) -> None:
        if not in_call.get() or not is_application(_starter(self, sys._getframe(1))):
            original(self)
        elif shard := _current_shard():
            _start_followed(shard, self, original)
        else:
            setattr(self, "run", inheriting(self.run))
            original(self)

    setattr(threading.Thread, "start", start)


def submit_followed(receiver: object, function: object, caller: FrameType, submit: Callable[[], Any]) -> Any:
    """Takes a job for a thread pool, or for an event loop's `run_in_executor`."""
    shard = _current_shard()
    if not shard or not is_application(_starter(receiver, caller)):
        return submit()
    work = code_of(function)
    with NewJob(shard, work, receiver) as job:
        future = submit()
    job.end_with(future)
    if isinstance(future, Future):
        pool_jobs.follow(shard, future, work)
    else:
        task_errors.follow(shard, future, work)
    return future


def _current_shard() -> Shard | None:
    """A forked child has lost the shard, and so takes no lock that it may have inherited in a locked state."""
    shard = must_fence.get()
    return shard if isinstance(shard, Shard) and not in_optional_step.get() and not ownership_of(shard).loss() else None


def _start_followed(shard: Shard, thread: threading.Thread, start: Callable[[threading.Thread], None]) -> None:
    work = code_of(getattr(thread, "_target", None) or getattr(thread, "function", None) or type(thread).run)
    background.note_spawn(shard, thread, work)
    with NewJob(shard, work) as job:
        if isinstance(thread, threading.Timer):  # which waits on purpose
            job.end(has_returned=False)
        setattr(thread, "run", inheriting(partial(_run_thread, Attempt(shard, "a thread", work), job, thread.run)))
        start(thread)


def _run_thread(attempt: Attempt, job: NewJob, run: Callable[[], None]) -> None:
    """A handler may start a thread for each row. Python prints the error of a thread, but does not log it."""
    try:
        run()
    except BaseException as error:
        job.end(has_returned=False)
        if isinstance(error, Exception) and not is_optional(error):
            attempt.doubted(error)
        raise
    job.end(has_returned=True)
    attempt.succeeded()


def _follow_tasks() -> None:
    """Applies to the running loop. A task factory would hide the application's own from libraries such as AnyIO."""
    loop = asyncio._get_running_loop()
    if loop is None or loop in _followed_loops:
        return
    original = loop.create_task

    def create_task(coro: Any, **options: Any) -> Any:
        shard = _current_shard()
        work = _own_work(coro) if shard else None
        if not shard or not work:
            return original(coro, **options)
        with NewJob(shard, work) as job:
            task = original(coro, **options)
        job.end_with(task)
        task_errors.follow(shard, task, work)
        return task

    _followed_loops.add(loop)
    with suppress(AttributeError):  # a loop from an extension may be immutable
        setattr(loop, "create_task", create_task)


def _own_work(coroutine: Any) -> Hashable:
    """Returns the code that a task will run, if that is the application's.

    An installed package belongs to the application if the current task has begun in it.
    """
    code = getattr(coroutine, "cr_code", None)
    if code is getattr(asyncio.to_thread, "__code__", NotImplemented):
        code = code_of(inspect.getcoroutinelocals(coroutine).get("func"))
    package = function_of(code).package if inspect.iscode(code) else STANDARD_LIBRARY
    if package in ("", STANDARD_LIBRARY):
        return None if package else code
    awaiting = [frame.f_code for frame in own_frames() if frame.f_code.co_flags & inspect.CO_COROUTINE]
    return code if awaiting and function_of(awaiting[-1]).package == package else None


def _starter(receiver: object, caller: FrameType) -> FrameType:
    """Skips the receiver's own methods, such as `Executor.map`, and the wrappers of tracing libraries."""
    return next((frame for frame in outward(caller) if frame.f_locals.get("self") is not receiver), caller)
