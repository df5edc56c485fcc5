"""Hands out a pool's connections in the order of the requests."""

import threading
from collections import deque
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
        self._waiters: deque[threading.Event] = deque()

    @contextmanager
    def take(self, shard: Shard) -> Iterator[None]:
        turn = self._join()
        try:
            if turn:
                wait_until(shard, turn.wait)
            yield
        finally:
            self._leave(turn)

    def _join(self) -> threading.Event | None:
        with self._lock:
            if self._free:
                self._free -= 1
                return None
            self._waiters.append(self._waits.event())
            return self._waiters[-1]

    def _leave(self, turn: threading.Event | None) -> None:
        with self._lock:
            if turn and not turn.is_set():
                self._waiters.remove(turn)
            elif self._waiters:
                self._waiters.popleft().set()
            else:
                self._free += 1
