"""Limits the part of a pool that one kind of work may use. Go's shardsql/share.go explains why.

A loop that waits for its turn holds nothing, so it counts as asleep, and can leave the queue for a barrier or a stop.
It keeps its place for when it returns. Only the outermost transaction takes a turn, so the holder of a turn or of a
connection never waits for one.
"""

import bisect
import itertools
import math
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from weir._lease import now
from weir._shard import Shard, ownership_of, participant_of
from weir._sql.polling import sleep_in_loop

# Stands for the size of a pool that has no limit.
USUAL_POOL = 16
# A wait also ends this often to check its shard, since a thread's timeout must be finite.
LONGEST_SLEEP = 3600.0

outermost_transaction: ContextVar["Nesting | None"] = ContextVar("weir_outermost_transaction", default=None)


class Nesting:
    """Surrounds a transaction of any kind and shard. A task that it starts is inside it only until it ends."""

    is_open = False

    def __enter__(self) -> None:
        if not is_nested():
            self.is_open = True
            outermost_transaction.set(self)

    def __exit__(self, *_: object) -> None:
        self.is_open = False


def is_nested() -> bool:
    outermost = outermost_transaction.get()
    return outermost is not None and outermost.is_open


def half_of(pool_size: float, kind: str) -> int:
    """SQLite has one writer, however large the pool is."""
    return 1 if kind == "sqlite" else max(int(USUAL_POOL if pool_size == math.inf else pool_size) // 2, 1)


class Share:
    """Admits loops first come, first served. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._places = itertools.count(1)
        self._size = self._taken = 0
        self._waiting: list[Turn] = []  # by their places

    def _join(self, turn: "Turn", size: int) -> None:
        with self._lock:
            self._size = size
            if not turn._is_queued and not turn._is_held:
                turn._place = turn._place or next(self._places)
                turn._is_queued = True
                bisect.insort(self._waiting, turn, key=_place_of)
            self._admit()

    def _leave(self, turn: "Turn") -> None:
        with self._lock:
            if turn._is_queued:
                del self._waiting[bisect.bisect_left(self._waiting, turn._place, key=_place_of)]
            self._taken -= turn._is_held
            turn._is_queued = turn._is_held = False
            self._admit()

    def _admit(self) -> None:
        while self._taken < self._size and self._waiting:
            first = self._waiting.pop(0)
            first._is_queued, first._is_held = False, True
            self._taken += 1
            first._woken.set()


class Turn:
    """One loop's claim to a share. `woken` is the event of its `repeat`, which a barrier and a stop set too."""

    def __init__(self, share: Share, shard: Shard, woken: threading.Event) -> None:
        self._share = share
        self._shard = shard
        self._woken = woken
        self._place = 0
        self._is_queued = self._is_held = False

    @contextmanager
    def take(self, size: int, is_interrupted: Callable[[], bool], until: float = math.inf) -> Iterator[bool]:
        """Waits until fewer than `size` turns are held, or the time `until` has come.

        Yields False after a stop, or once `is_interrupted` is true.
        """
        try:
            has_turn = is_nested() or self._wait(size, is_interrupted, until)
            yield has_turn
        finally:
            self._share._leave(self)
        if has_turn:
            self._place = 0

    def _wait(self, size: int, is_interrupted: Callable[[], bool], until: float) -> bool:
        ownership = ownership_of(self._shard)
        while True:
            self._woken.clear()
            if self._shard.stopping.is_set() or is_interrupted():
                return False
            ownership.check()
            left = math.inf
            if participant_of(self._shard).gate.is_closed:  # it would keep the turn from others without using it
                self._share._leave(self)
            else:
                self._share._join(self, size)
                if self._is_held:
                    return True
                if (left := until - now()) <= 0:
                    self._share._leave(self)
                    return True
            sleep_in_loop(self._shard, self._woken, min(left, LONGEST_SLEEP))


def _place_of(turn: Turn) -> int:
    return turn._place
