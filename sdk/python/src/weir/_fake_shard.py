"""A shard without a cluster, for tests of a handler against a real database."""

import asyncio
import math
import threading
import time as clock
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import Any

from weir._calls import is_async
from weir._cursors import UsedCursors
from weir._lease import Period
from weir._ownership import LAPSE, RETURNED, Ownership, Tenure
from weir._shard import Shard
from weir._sql.schedule_clock import ScheduleClock
from weir._stopping import StopCause
from weir.v1.session_pb2 import Work

# No real cluster has this id, so the fence refuses a fake shard in a group that a real one has claimed.
CLUSTER = "weir-testing"
LEASE = 10.0
TIMEOUT = 30.0

_tokens = threading.Lock()
_last_token = 0


def _next_token() -> int:
    """Tokens follow the time, so that a test can use the database of an earlier run. They are too large for a float."""
    global _last_token
    with _tokens:
        _last_token = max(_last_token + 1, clock.time_ns())
        return _last_token


class FakeShard(Shard):
    """Is accepted wherever a `Shard` is. Its lease never expires by itself, and it has no barriers.

    Each has a higher token than all earlier ones. With a `count`, the name is the shard's number. `time` is passed to
    `set_time`, for a test that plays in the past.
    """

    def __init__(self, name: str, group: str = "test", count: int = 0, *, time: datetime | None = None) -> None:
        if count and name not in map(str, range(count)):
            raise ValueError(f"a shard with the count {count} is named by its number, so {name!r} cannot be one")
        self._clock = ScheduleClock()
        self._handler: futures.Future[object] = futures.Future()
        self._cancel: Callable[[], None] = lambda: None
        token, period = _next_token(), Period()
        period.deadline = math.inf
        tenure = Tenure(CLUSTER, f"{group}/fake-{token}", LEASE, 0.0, None, lambda: None, schedule_clock=self._clock)
        ownership = Ownership(tenure, period, on_loss=lambda: self.stopping.set())
        super().__init__(Work(group=group, shard=name, shard_count=count), token, ownership)
        if time:
            self.set_time(time)

    @property
    def remaining(self) -> float:
        return min(super().remaining, LEASE)

    def successor(self) -> "FakeShard":
        """Returns the next owner, at the same time. This one is not told, and so behaves like a paused process."""
        successor = FakeShard(self.name, self.group, self.count, time=self._clock.time)
        successor._ownership.cursors = UsedCursors(self._ownership.cursors.for_successor())
        return successor

    def stop(self, cause: StopCause | None = None) -> None:
        """Begins a planned stop. The shard is still owned."""
        self.stop_cause = self.stop_cause or cause
        self.stopping.set()
        if not self._ownership.calls.postpone(self._cancel):
            self._cancel()

    def cut_lease(self) -> None:
        """Ends the ownership, so that checks and transactions raise `NotOwner`."""
        self._ownership.lose(LAPSE)
        self.stop()

    def set_time(self, time: datetime) -> None:
        """Stops the clock of the shard's schedules at a time. The periods that have ended by then run at once."""
        self._clock.set(time)

    def await_schedule(self, name: str, timeout: float = TIMEOUT) -> None:
        """Waits until a schedule has committed all periods that have ended. It raises the error of `running`."""
        time, deadline = self._clock.read(), clock.monotonic() + timeout
        while not self._clock.has_passed((self.group, self.name, name), time):
            if futures.wait([self._handler], 0.01).done:
                self._handler.result()
                raise RuntimeError(f"the handler has returned before the schedule {name!r} has reached {time}")
            if clock.monotonic() > deadline:
                stall = self._ownership.stall()
                raise TimeoutError(f"the schedule {name!r} has not reached {time} within {timeout:g} s"
                                   + (f": {stall.detail}" if stall else ""))

    @contextmanager
    def running(self, handler: Callable[[Shard], Any]) -> Iterator[None]:
        """Runs a handler in a thread for the duration of a block. It then stops the handler, and raises its error.

        A coroutine function gets an event loop of its own. The shard is no longer owned afterwards.
        """
        def run() -> None:
            try:
                self._handler.set_result(asyncio.run(self._as_task(handler)) if is_async(handler) else handler(self))
            except BaseException as error:
                self._handler.set_exception(error)

        threading.Thread(target=run, name=f"weir fake shard {self.name}", daemon=True).start()
        try:
            yield
        finally:
            self.stop()
            has_returned = futures.wait([self._handler], TIMEOUT).done
            self._ownership.lose(RETURNED)
        if not has_returned:
            raise TimeoutError(f"the handler has not returned {TIMEOUT:g} s after it was told to stop")
        self._handler.result()

    async def _as_task(self, handler: Callable[[Shard], Any]) -> None:
        loop, task = asyncio.get_running_loop(), asyncio.ensure_future(handler(self))

        def cancel() -> None:
            self._cancel = lambda: None  # a second cancellation would interrupt the cleanup
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(task.cancel)

        self._cancel = cancel
        if self.stopping.is_set():
            cancel()
        with suppress(asyncio.CancelledError):
            await task
