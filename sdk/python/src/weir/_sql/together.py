"""Runs several loops of one shard, and restarts each by itself."""

import asyncio
import contextvars
import random
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TypeVar

from weir._calls import is_async, thread_cleanups
from weir._errors import Fatal, NotOwner, decisive, describe
from weir._lease import now
from weir._log import log
from weir._shard import Shard, ownership_of
from weir._sql.failing import OUTAGE_STALL
from weir._sql.failures import CommitUnknown

F = TypeVar("F")

MAX_PAUSE = 30.0
# A loop has recovered once it has run for twice as long as it took to fail, within these limits. A commit would not
# show that, because a poll can commit an empty batch before each failure.
MIN_RECOVERY, MAX_RECOVERY = 10.0, 120.0

_current: "contextvars.ContextVar[_Loop | None]" = contextvars.ContextVar("weir_loop", default=None)


def suggest_loop_name(name: str) -> None:
    """Names the loop that the caller belongs to, if there is one, and unless the application has named it."""
    if loop := _current.get():
        loop.suggested = name


class _Loop:
    """The failures of one loop."""

    def __init__(self, shard: Shard, siblings: "list[_Loop]", name: str) -> None:
        siblings.append(self)
        self._shard = shard
        self._siblings = siblings
        self._number = len(siblings)
        self._given = name
        self.suggested = ""
        self._began = now()
        self._since = self._recovers_at = self._reported_until = 0.0
        self._failures = 0

    def __str__(self) -> str:
        name = self._given or self.suggested
        return f'loop "{name}"' if name else f"loop {self._number}"

    def ended(self, error: Exception | None) -> float:
        """Returns the pause before the next call, or raises if only a new start of the shard can help."""
        if error and isinstance(decisive(error), (Fatal, NotOwner, CommitUnknown)):
            raise error
        if self._shard.stopping.is_set():
            return 0.0
        if error is None:
            raise RuntimeError(f"{self} has returned before the shard was told to stop")
        log.warning("%s of shard %r has failed: %s", self, self._shard.name, describe(error))
        if now() >= self._recovers_at:
            self._since, self._failures = now(), 0
        self._failures += 1
        pause = min(0.01 * 2.0 ** min(self._failures - 1, 20), MAX_PAUSE) * random.uniform(0.5, 1.0)
        recovery = min(max(2 * (now() - self._began), MIN_RECOVERY), MAX_RECOVERY)
        self._began = now() + pause
        self._recovers_at = self._began + recovery
        if now() - self._since >= OUTAGE_STALL:
            self._reported_until = self._recovers_at
            detail = f"{self} has failed {self._failures} times in a row, most recently with this error"
            ownership_of(self._shard).set_stall(
                self, "SHARD_TX_FAILING", f"{detail}: {describe(error)}", self._since, until=self._reported_until,
            )
            if all(now() < loop._reported_until for loop in self._siblings):
                raise error
        return pause


def together(shard: Shard, /, *loops: Callable[[], object], **named: Callable[[], object]) -> None:
    """Runs several loops of a shard, such as a `poll` and an `every`, in a thread each, until the shard is stopped.

    A loop that raises is called again after a growing pause, while the others continue. If it keeps failing, the shard
    is reported as stalled. If only a new start of the shard can help, this sets `shard.stopping` and raises: all loops
    keep failing, one returns, or the error is `CommitUnknown`, `Fatal` or `NotOwner`. Let that error propagate.

    Reports call a loop by its keyword, or else by the name of its schedule or cursor, or else by its position, from 1.
    """
    if any(map(is_async, [*loops, *named.values()])):
        raise TypeError("nothing would await these coroutine functions; use together_async")
    errors: list[BaseException] = []

    def run(state: _Loop, loop: Callable[[], object]) -> None:
        _current.set(state)
        try:
            while not shard.stopping.is_set():
                error = None
                try:
                    loop()
                except Exception as cause:
                    error = cause
                shard.stopping.wait(state.ended(error))
        except BaseException as cause:
            errors.append(cause)
            shard.stopping.set()
        for cleanup in thread_cleanups:
            with suppress(Exception):
                cleanup()

    states: list[_Loop] = []
    threads = [
        threading.Thread(target=contextvars.copy_context().run, args=[run, _Loop(shard, states, name), fn], daemon=True)
        for name, fn in _with_names(loops, named)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


async def together_async(
    shard: Shard, /, *loops: Callable[[], Awaitable[object]], **named: Callable[[], Awaitable[object]],
) -> None:
    """Is `together` for asyncio, with a task for each loop."""
    async def run(state: _Loop, loop: Callable[[], Awaitable[object]]) -> None:
        _current.set(state)
        while not shard.stopping.is_set():
            error = None
            try:
                await loop()
            except Exception as cause:
                error = cause
            await asyncio.sleep(state.ended(error))

    states: list[_Loop] = []
    tasks = [asyncio.create_task(run(_Loop(shard, states, name), fn)) for name, fn in _with_names(loops, named)]
    try:
        await asyncio.gather(*tasks)
    finally:
        shard.stopping.set()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _with_names(loops: tuple[F, ...], named: dict[str, F]) -> list[tuple[str, F]]:
    return [*(("", loop) for loop in loops), *named.items()]
