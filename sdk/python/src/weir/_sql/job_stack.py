"""Finds out where the application's code of another thread or task is waiting."""

import asyncio
import gc
import queue
import sys
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from weir._calls import awaiting_frames
from weir._open_jobs import Job
from weir._sql import loops
from weir._sql.control_flow import STANDARD_LIBRARY
from weir._sql.paths import Point, own_packages, point_of
from weir._sql.sites import code_of, describe_site, is_plumbing, is_poll, module_of, outward
from weir._stopping import Stopping

# Python 3.10 sets a suspended coroutine back by one instruction, in order to repeat that.
_REWOUND = 2 if sys.version_info < (3, 11) else 0
_EVENT_WAITS = set(map(code_of, (
    asyncio.Event.wait, asyncio.Condition.wait, asyncio.Condition.wait_for,
    threading.Event.wait, threading.Condition.wait, threading.Condition.wait_for,
)))
_QUEUE_READS = set(map(code_of, (asyncio.Queue.get, queue.Queue.get)))
_QUEUE_WRITES = set(map(code_of, (asyncio.Queue.put, asyncio.Queue.join, queue.Queue.put, queue.Queue.join)))
_ACQUISITIONS = set(map(code_of, (asyncio.Semaphore.acquire, asyncio.Lock.acquire, threading.Semaphore.acquire)))
# These either wait for work, or have a timeout.
_DELIBERATE_WAITS = {code_of(asyncio.wait_for), *_EVENT_WAITS, *_QUEUE_READS}
_SYNCHRONIZATION = ("threading", "queue", "concurrent.futures.", "asyncio.queues", "asyncio.locks", "asyncio.task")
_TO_THREAD = code_of(asyncio.to_thread)
_collector_lock = threading.Lock()


class JobStack:
    """Continues from a task into the thread that it awaits. It is empty while a job is queued or in another process."""

    def __init__(self, job: Job) -> None:
        task = job.task()
        in_task = {frame: frame.f_lasti + _REWOUND for frame in awaiting_frames(task)} if task else {}
        is_in_thread = not task or any(frame.f_code is _TO_THREAD for frame in in_task)
        in_thread = _frames_of(job.thread) if is_in_thread else {}
        self._offsets = in_task | in_thread
        frames = list(self._offsets)
        points = {frame: point_of(frame, self._offsets[frame]) for frame in frames if not is_plumbing(frame)}
        packages = own_packages(tuple(points.values()))
        self._own = {frame: point for frame, point in points.items() if point.function.package in packages}
        depth = max(map(frames.index, self._own), default=-1) + 1
        self._callees = frames[depth:]
        self._callee = self._callees[0].f_code if self._callees else None
        self.is_task = task is not None and depth <= len(in_task)
        self.path = tuple(self._own.values())
        # These include the calls of the libraries that the application has called, such as a decorator that retries.
        self.calls = tuple(point for point in points.values() if point.function.package != STANDARD_LIBRARY)
        # These begin in the task or in the thread, as the path of a block does.
        self.block_paths = [
            tuple(points[frame] for frame in frames[start:depth] if frame in points) for start in {0, len(in_task)}
        ]

    @property
    def is_deliberate(self) -> bool:
        reads_queue = not self._callee and self._is_at(loops.reads_queue)  # `SimpleQueue.get` has no frame
        return self.is_paused or reads_queue or self._callee in _DELIBERATE_WAITS

    @property
    def is_paused(self) -> bool:
        return self._is_asleep or self._callee is Stopping.wait.__code__

    @property
    def awaits_queue_item(self) -> bool:
        """The line that reads an item may also pass it on."""
        names = [frame.f_code.co_name for frame in self._callees]
        may_read = not names or "get" in names or self.awaits_other_job
        return self._callee in _QUEUE_READS or (may_read and self._is_at(loops.reads_queue))

    @property
    def awaits_queue_for_ever(self) -> bool:
        """`SimpleQueue.get` has no frame that would show a timeout."""
        return self._waits_for_ever_in(_QUEUE_READS) if self._callee else self._is_at(loops.reads_queue)

    @property
    def awaits_event_for_ever(self) -> bool:
        return self._waits_for_ever_in(_EVENT_WAITS)

    @property
    def is_endless(self) -> bool:
        return any(map(loops.is_in_endless_loop, self.path))

    @property
    def is_in_poll(self) -> bool:
        return any(map(is_poll, self._offsets))

    @property
    def is_resting(self) -> bool:
        """A task can be cancelled in any wait, whereas a thread must pause in a way that lets it notice a stop."""
        if self._callee is Stopping.wait.__code__:
            return True
        is_in_while_loop = self._is_at(loops.is_in_while_loop)
        may_retry = self._is_asleep and is_in_while_loop and not self._is_at(loops.is_in_endless_loop)
        return self.is_deliberate and not may_retry and (self.is_task or is_in_while_loop)

    @property
    def awaits_next_item(self) -> bool:
        return any(loops.is_iterating(point, self._offsets[frame]) for frame, point in self._own.items())

    @property
    def awaits_other_job(self) -> bool:
        if not self._callee:  # a bare future does not tell who will complete it
            return self.is_task
        modules = list(map(module_of, self._callees))
        is_task_group = self._callee.co_name == "__aexit__"
        return is_task_group or modules[0].startswith(_SYNCHRONIZATION) or "concurrent.futures._base" in modules

    @property
    def joins_queue(self) -> bool:
        return self._callee in _QUEUE_WRITES and self._callees[0].f_code.co_name == "join"

    @property
    def backlog(self) -> int | None:
        """Counts the unfinished items of the queue whose consumers the job waits for."""
        if self._callee not in _QUEUE_WRITES:
            return None
        items = _locals_of(self._callees[0]).get("self")
        return getattr(items, "unfinished_tasks", getattr(items, "_unfinished_tasks", None))

    @property
    def waiters_ahead(self) -> int | None:
        """Returns the job's place at a semaphore or a lock. They have no public list of their waiters."""
        if not any(frame.f_code in _ACQUISITIONS for frame in self._callees[:2]):
            return None
        variables = _locals_of(self._callees[-1])
        waiters = list(getattr(variables.get("self"), "_waiters", None) or ())
        waiter = variables.get("fut", variables.get("waiter"))
        return waiters.index(waiter) if waiter in waiters else None

    def variables_of_wait(self) -> list[object]:
        """Among these are the threads, futures or task group that the job waits for."""
        frames = (frame for frame in self._callees if module_of(frame).startswith((*_SYNCHRONIZATION, "anyio.")))
        return [value for frame in frames for value in _locals_of(frame).values()]

    @property
    def place(self) -> str:
        return describe_site(tuple((function.code.co_filename, position[0]) for function, position in self.path[-1:]))

    def variables_at(self, point: Point) -> dict[str, Any]:
        """Is empty for the call of a library."""
        return next((_locals_of(frame) for frame, own in self._own.items() if own == point), {})

    @property
    def _is_asleep(self) -> bool:
        """AnyIO has a `sleep` too, and `time.sleep` has no frame."""
        return self._callee.co_name == "sleep" if self._callee else not self.is_task and self._is_at(loops.sleeps)

    def _waits_for_ever_in(self, functions: set[Hashable]) -> bool:
        return self._callee in functions and _locals_of(self._callees[0]).get("timeout") is None

    def _is_at(self, condition: Callable[[Point], bool]) -> bool:
        return bool(self.path) and condition(self.path[-1])


def _locals_of(frame: FrameType) -> dict[str, Any]:
    with _without_collection():
        return dict(frame.f_locals)


def _frames_of(thread: int | None) -> dict[FrameType, int]:
    """Returns each frame's offset, from the outermost inward."""
    with _without_collection():
        frames = list(outward(sys._current_frames().get(thread))) if thread else []
        return {frame: frame.f_lasti for frame in reversed(frames)}


@contextmanager
def _without_collection() -> Iterator[None]:
    """Python 3.11 can deadlock if garbage is collected while it creates the frame objects of other threads."""
    with _collector_lock:
        must_disable = sys.version_info[:2] == (3, 11) and gc.isenabled()
        if must_disable:
            gc.disable()
        try:
            yield
        finally:
            if must_disable:
                gc.enable()
