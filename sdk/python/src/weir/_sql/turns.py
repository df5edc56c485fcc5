"""Hands out a pool's connections in the order of the requests."""

import threading
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager

from weir._shard import Shard
from weir._sql.waits import Waits, wait_until


class Turns:
    """A fair semaphore. With an ordinary one, a busy shard takes its connection back before a waiter has woken."""

    def __init__(self, size: float, waits: Waits) -> None:
        self._free = size
        self._waits = waits
        self._lock = threading.Lock()
        self._waiters: OrderedDict[threading.Event, None] = OrderedDict()

    @contextmanager
    def take(self, shard: Shard) -> Iterator[None]:
        self.acquire(shard)
        try:
            yield
        finally:
            self.release()

    def acquire(self, shard: Shard) -> None:
        with self._lock:
            if self._free:
                self._free -= 1
                return
            turn = self._waits.event()
            self._waiters[turn] = None
        try:
            self._wait(shard, turn)
        except BaseException:
            self.release(turn)
            raise

    def _wait(self, shard: Shard, turn: threading.Event) -> None:
        """Polls only during a stop, which also follows a loss. The timers of hundreds of waiters would slow a loop."""
        def has_turn(timeout: float) -> bool:
            turn.clear()
            if turn in self._waiters:
                turn.wait(timeout if shard.stopping.is_set() else None)
            return turn not in self._waiters

        with shard.stopping.also_setting(turn):
            wait_until(shard, has_turn)

    def release(self, turn: threading.Event | None = None) -> None:
        """Takes the turn of a caller that stops waiting, which may just have been admitted."""
        with self._lock:
            if turn and turn in self._waiters:
                del self._waiters[turn]
            elif self._waiters:
                first, _ = self._waiters.popitem(last=False)
                first.set()
            else:
                self._free += 1
