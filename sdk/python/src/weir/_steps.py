"""Lets threads and tasks share the code of a wait.

That code is a generator, which yields whenever it has to wait and tests its condition again afterwards. If the thread
or task stops waiting, the generator is closed, so that its `finally` blocks run at once. It can also yield an
awaitable, and then gets its result.
"""

import asyncio
import inspect
import math
import threading
from collections.abc import Awaitable, Callable, Generator, Iterator
from contextlib import closing, contextmanager, suppress
from typing import Generic, TypeVar

from weir._lease import now
from weir._stopping import Stopping

T = TypeVar("T")
Steps = Generator[Awaitable[object] | None, object, T]


def resolved(result: object) -> Steps[object]:
    """Takes the result of an application's function, which may be a coroutine function."""
    return (yield result) if inspect.isawaitable(result) else result


class Signal:
    """Wakes the waits of one shard, which its stop does too. Any thread may use it."""

    def __init__(self) -> None:
        self._followers: set[threading.Event] = set()

    def notify(self) -> None:
        for follower in self._followers.copy():
            follower.set()

    @contextmanager
    def also_setting(self, follower: threading.Event) -> Iterator[None]:
        self._followers.add(follower)
        try:
            yield
        finally:
            self._followers.discard(follower)


class _LoopEvent(threading.Event):
    """Passes `set` on to an event loop."""

    def __init__(self, wake: Callable[[], None]) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self._wake = wake

    def set(self) -> None:
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wake)


class Wait(Generic[T]):
    """Runs steps to their end. Unless `until` is infinite, they are also resumed at that time, and must then end."""

    def __init__(self, steps: Steps[T], signal: Signal, stopping: Stopping, until: float = math.inf) -> None:
        self._steps = steps
        self._signal = signal
        self._stopping = stopping
        self._until = until

    def _timeout(self) -> float | None:
        return None if self._until == math.inf else max(self._until - now(), 0.001)

    def block(self, woken: threading.Event) -> T:
        with self._signal.also_setting(woken), self._stopping.also_setting(woken), closing(self._steps):
            while True:
                try:
                    awaitable = next(self._steps)
                except StopIteration as end:
                    result: T = end.value
                    return result
                if awaitable is not None:
                    if inspect.iscoroutine(awaitable):
                        awaitable.close()
                    raise TypeError(f"nothing would await {awaitable!r}; use an ordinary function, or arrive_async")
                woken.wait(self._timeout())
                woken.clear()

    async def suspend(self) -> T:
        woken = asyncio.Event()
        follower = _LoopEvent(woken.set)
        with self._signal.also_setting(follower), self._stopping.also_setting(follower), closing(self._steps):
            while True:
                try:
                    awaitable = next(self._steps)
                    while awaitable is not None:
                        awaitable = self._steps.send(await awaitable)
                except StopIteration as end:
                    result: T = end.value
                    return result
                timeout = self._timeout()
                timer = None if timeout is None else asyncio.get_running_loop().call_later(timeout, woken.set)
                try:
                    await woken.wait()
                finally:
                    if timer:
                        timer.cancel()
                woken.clear()
