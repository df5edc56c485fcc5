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
        turn = self._join()
        try:
            if turn:
                self._wait(shard, turn)
            yield
        finally:
            self._leave(turn)

    def _wait(self, shard: Shard, turn: threading.Event) -> None:
        """Polls only during a stop, which also follows a loss. The timers of hundreds of waiters would slow a loop."""
        def has_turn(timeout: float) -> bool:
            turn.clear()
            if turn in self._waiters:
                turn.wait(timeout if shard.stopping.is_set() else None)
            return turn not in self._waiters

        with shard.stopping.also_setting(turn):
            wait_until(shard, has_turn)

    def _join(self) -> threading.Event | None:
        with self._lock:
            if self._free:
                self._free -= 1
                return None
            turn = self._waits.event()
            self._waiters[turn] = None
            return turn

    def _leave(self, turn: threading.Event | None) -> None:
        with self._lock:
            if turn and turn in self._waiters:
                del self._waiters[turn]
            elif self._waiters:
                first, _ = self._waiters.popitem(last=False)
                first.set()
            else:
                self._free += 1
