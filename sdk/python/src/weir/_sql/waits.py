"""How the fence waits: by blocking its thread, or by suspending its task."""

import asyncio
import contextvars
import inspect
import threading
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import contextmanager, suppress
from typing import Any, TypeVar

from weir._calls import thread_cleanups
from weir._errors import WeirError, describe
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import bridge

T = TypeVar("T")

# How often a call that waits for a connection checks its shard.
CHECK_EVERY = 0.2


def abandoned() -> WeirError:
    return WeirError(
        "SHARD_DATABASE_WAIT",
        "the call was abandoned, because its shard must stop; check the database and the network, or raise stop_grace",
    )


def wait_until(shard: Shard, is_done: Callable[[float], object]) -> None:
    """Repeats a wait with a timeout, and raises once the shard is lost or its time to stop is up."""
    ownership = ownership_of(shard)
    began = now()
    while not is_done(CHECK_EVERY):
        ownership.check()
        if ownership.calls.is_overdue(began):
            raise abandoned()


class Waits:
    """Blocks the calling thread."""

    def event(self) -> threading.Event:
        return threading.Event()

    def pause(self, shard: Shard, seconds: float) -> bool:
        """Returns True as soon as the shard must stop."""
        woken = self.event()
        with shard.stopping.also_setting(woken):
            return shard.stopping.is_set() or woken.wait(seconds)

    def connect(self, shard: Shard, connect: Callable[[], T], in_place: bool = False) -> T:
        """Connects in another thread unless `in_place`, because a driver offers no way to interrupt an attempt."""
        if in_place:
            return connect()
        attempt: futures.Future[T] = futures.Future()

        def run() -> None:
            try:
                attempt.set_result(connect())
            except BaseException as error:
                attempt.set_exception(error)

        threading.Thread(target=contextvars.copy_context().run, args=[run], name="weir connect", daemon=True).start()
        try:
            wait_until(shard, lambda timeout: futures.wait([attempt], timeout).done)
        except BaseException:
            attempt.add_done_callback(lambda _: self.close(attempt.result()) if _has_result(attempt) else None)
            raise
        return attempt.result()

    def start(self, function: Callable[[], None], timeout: float) -> Callable[[], None]:
        """Calls a function in the background, and returns what cancels it. Neither that nor `timeout` ends a thread."""
        def run() -> None:
            function()
            for cleanup in thread_cleanups:
                with suppress(Exception):
                    cleanup()

        threading.Thread(target=contextvars.copy_context().run, args=[run], name="weir send", daemon=True).start()
        return lambda: None

    def resolve(self, result: object) -> object:
        """Takes the result of a function that may be a coroutine function."""
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError(f"nothing would await {result!r}; use an ordinary function, or AsyncDatabase")
        return result

    def close(self, connection: Any) -> None:
        with suppress(Exception):
            connection.close()

    @contextmanager
    def limited(self, seconds: float, interrupt: Callable[[], None]) -> Iterator[None]:
        """Bounds the cleanup after a cancellation, which only a task can meet."""
        yield


def _has_result(ended: "futures.Future[Any] | asyncio.Task[Any]") -> bool:
    return not ended.cancelled() and ended.exception() is None


class TaskWaits(Waits):
    """Suspends the task, from below `spawn`."""

    def __init__(self, spawn: bridge.Spawn) -> None:
        self._spawn = spawn

    def event(self) -> threading.Event:
        return _TaskEvent()

    def start(self, function: Callable[[], None], timeout: float) -> Callable[[], None]:
        task = asyncio.create_task(self._spawn(function))
        timer = asyncio.get_running_loop().call_later(timeout, task.cancel)

        def cancel() -> None:
            timer.cancel()
            task.cancel()

        return cancel

    def resolve(self, result: object) -> object:
        return bridge.wait(result) if inspect.isawaitable(result) else result

    def connect(self, shard: Shard, connect: Callable[[], T], in_place: bool = False) -> T:
        """Connects in another task. Pools use `asyncio.wait_for`, which can lose a cancellation before Python 3.12."""
        def run() -> T:
            connection = connect()
            if not is_wanted:
                self.close(connection)
            return connection

        is_wanted = True
        attempt: asyncio.Task[T] = asyncio.create_task(self._spawn(run))
        attempt.add_done_callback(_has_result)  # an abandoned attempt's error is not worth asyncio's log entry
        try:
            wait_until(shard, lambda timeout: bridge.wait(asyncio.wait([attempt], timeout=timeout))[0])
        except BaseException:
            is_wanted = False
            if not attempt.cancel() and _has_result(attempt):
                self.close(attempt.result())
            raise
        try:
            return attempt.result()
        except (OSError, asyncio.TimeoutError) as error:  # asyncpg does not wrap these, so they would not be retried
            raise WeirError("SHARD_DATABASE_WAIT", f"cannot connect to the database: {describe(error)}") from error

    def close(self, connection: Any) -> None:
        with suppress(Exception):
            closing = getattr(connection, "terminate", connection.close)()  # asyncpg's close would wait for the server
            if inspect.isawaitable(closing):
                bridge.wait(closing)

    @contextmanager
    def limited(self, seconds: float, interrupt: Callable[[], None]) -> Iterator[None]:
        timer = asyncio.get_running_loop().call_later(seconds, interrupt)
        try:
            yield
        finally:
            timer.cancel()


class _TaskEvent(threading.Event):
    """One task waits for it, and any thread may set it."""

    def __init__(self) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()

    def set(self) -> None:
        super().set()
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wake_if_set)

    def _wake_if_set(self) -> None:
        if self.is_set():
            self._woken.set()

    def wait(self, timeout: float | None = None) -> bool:
        self._woken.clear()
        if self.is_set() or timeout == 0:
            return self.is_set()
        timer = None if timeout is None else self._loop.call_later(timeout, self._woken.set)
        try:
            bridge.wait(self._woken.wait())
        finally:
            if timer:
                timer.cancel()
        return self.is_set()


THREADS = Waits()
