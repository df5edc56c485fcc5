"""The awaitable form of a `Fence`. It has no rule of its own; see bridge.py."""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Generic, TypeVar

from weir._arrival import Barrier
from weir._config import Failsafe
from weir._failsafe import ConfirmsMany
from weir._shard import Shard, ownership_of
from weir._sql import bridge
from weir._sql.calendars import Calendar
from weir._sql.caught import handled_by_task
from weir._sql.cursor import Cursor
from weir._sql.fenced import Fence
from weir._sql.polling import Waker
from weir._sql.schedule import Period

E = TypeVar("E")
H = TypeVar("H")
T = TypeVar("T")


class AsyncFence(Generic[H]):
    """The methods of `Database`, for the tasks of one event loop.

    A cancellation rolls the transaction back, unless the commit has been sent. The one for a planned stop waits for the
    shard's open transactions, for up to half of `stop_grace`.
    """

    def __init__(self, fence: Fence[Any], spawn: bridge.Spawn) -> None:
        bridge.greenlets()
        self._fence = fence
        self._spawn = spawn

    def failsafe(self, limit: float) -> Failsafe:
        """Returns the `Config.failsafe` with which transactions continue for `limit` seconds without the cluster."""
        failsafe = _Failsafe(self._fence, self._spawn)
        return Failsafe(limit, failsafe.claim, failsafe)

    def transaction(self, shard: Shard, read_only: bool = False) -> AbstractAsyncContextManager[H]:
        """Runs a block in a transaction that only the shard's current owner can commit. It does not retry."""
        return self._entered(self._fence.transaction(shard, read_only))

    async def run(
        self, shard: Shard, function: Callable[[H], Awaitable[T]], retry_for: float = 30.0, read_only: bool = False,
    ) -> T:
        """Awaits `function` in a transaction, and repeats both after a conflict or a lost connection."""
        return await self._call(lambda: self._fence.run(shard, bridge.blocking(function), retry_for, read_only))

    async def once(
        self, shard: Shard, barrier: Barrier, function: Callable[[H], Awaitable[object]], retry_for: float = 30.0,
    ) -> None:
        """Is `run` for the action of a barrier, and commits the work exactly once; see `Database.once`."""
        await self._call(lambda: self._fence.once(shard, barrier, bridge.blocking(function), retry_for))

    async def committed(self, shard: Shard, name: str) -> bool:
        """Reports whether the database has the record of `once` for a barrier. Use it as `Config.barrier_committed`."""
        return await self._call(partial(self._fence.committed, shard, name))

    async def poll(
        self, shard: Shard, function: Callable[[H], Awaitable[int]], interval: float = 1.0,
        *, wake_on: Waker | None = None, arrive: bool = True,
    ) -> None:
        """Repeats `run` until the shard is stopped. `function` returns its number of items, which count as load."""
        step = bridge.blocking(function)
        await self._call(partial(self._fence.poll, shard, step, interval, wake_on=wake_on, arrive=arrive))

    async def deliver(
        self, shard: Shard, take: Callable[[H], Awaitable[Iterable[E]]], send: Callable[[list[E]], Awaitable[None]],
        mark: Callable[[H, list[E]], Awaitable[object]], interval: float = 1.0, *, send_timeout: float = 30.0,
        wake_on: Waker | None = None, arrive: bool = True,
    ) -> None:
        """Empties an outbox; see `Database.deliver`. `send` is a task, which is cancelled after `send_timeout`."""
        await self._call(partial(
            self._fence.deliver, shard, bridge.blocking(take), bridge.blocking(send), bridge.blocking(mark), interval,
            send_timeout=send_timeout, wake_on=wake_on, arrive=arrive,
        ))

    async def consume(
        self, shard: Shard, name: str, function: Callable[[H, Cursor], Awaitable[object]], interval: float = 1.0,
        *, table: str, column: str, counter: str = "", wake_on: Waker | None = None, arrive: bool = True,
    ) -> None:
        """Is `poll` with a cursor, which commits together with the work; see docs/shards/cursors.md."""
        batch = bridge.blocking(function)
        await self._call(partial(
            self._fence.consume, shard, name, batch, interval, table=table, column=column, counter=counter,
            wake_on=wake_on, arrive=arrive,
        ))

    async def every(
        self, shard: Shard, name: str, function: Callable[[H, Period], Awaitable[object]], *, since: datetime,
        interval: timedelta | None = None, calendar: Calendar | None = None, backfill: bool = False,
        arrive: bool = True,
    ) -> None:
        """Awaits `function` for each period, and commits its work exactly once; see `Database.every`."""
        job = bridge.blocking(function)
        await self._call(partial(
            self._fence.every, shard, name, job, interval=interval, calendar=calendar, since=since, backfill=backfill,
            arrive=arrive,
        ))

    async def _call(self, function: Callable[[], T]) -> T:
        await asyncio.sleep(0)  # a cancellation that has waited for the previous transaction arrives here
        outer = handled_by_task.get()
        handled_by_task.set(sys.exc_info()[1])
        try:
            result: T = await self._spawn(function)
        finally:
            handled_by_task.set(outer)  # `reset` would raise if the garbage collector closes this coroutine
        return result

    @asynccontextmanager
    async def _entered(self, block: AbstractContextManager[T]) -> AsyncIterator[T]:
        handle = await self._call(block.__enter__)
        try:
            yield handle
        except BaseException as error:
            await self._spawn(block.__exit__, type(error), error, error.__traceback__)
            raise
        await self._spawn(block.__exit__, None, None, None)


class _Failsafe(ConfirmsMany):
    """The worker confirms from a thread, but the connections belong to the event loop in which it has claimed."""

    def __init__(self, fence: Fence[Any], spawn: bridge.Spawn) -> None:
        self._fence = fence
        self._spawn = spawn

    async def claim(self, shard: Shard) -> None:
        self._loop = asyncio.get_running_loop()
        await self._spawn(self._fence._claim_early, shard)

    def confirmed(self, shards: Sequence[Shard]) -> set[Shard]:
        async def confirm() -> set[Shard]:
            return set(await self._spawn(self._fence._confirmation().confirmed, shards))

        attempt = asyncio.run_coroutine_threadsafe(confirm(), self._loop)
        try:
            return attempt.result(ownership_of(shards[0]).tenure.lease)  # a later result would extend no permit
        finally:
            attempt.cancel()
