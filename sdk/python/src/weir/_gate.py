"""Stops a shard's fenced transactions while it is at a barrier."""

import threading
from collections.abc import Callable
from contextvars import ContextVar

from weir._contexts import without


class Writer:
    """One transaction inside a gate."""

    def __init__(self) -> None:
        self.settled = True  # its outcome is known


# The transactions that the current thread or task has begun. Some may have ended.
_own: ContextVar[tuple[Writer, ...]] = ContextVar("weir_writers", default=())


class WriteGate:
    """Any thread may use it. A forked child fails the ownership's check first, and so never takes the lock."""

    def __init__(self, notify: Callable[[], None]) -> None:
        self.is_closed = False
        self.unsettled = False  # a commit has an unknown outcome, so the store may still change
        self.writers: set[Writer] = set()
        self._notify = notify
        self._lock = threading.Lock()

    def close(self) -> None:
        with self._lock:
            self.is_closed = True

    def open(self) -> None:
        self.is_closed = False
        self._notify()

    def has_caller(self) -> bool:
        """Reports whether the current thread or task is inside a transaction."""
        return any(writer in self.writers for writer in _own.get())

    def enter(self) -> Writer | None:
        """A transaction inside another is always admitted, because the shard cannot arrive before the outer ends."""
        with self._lock:
            if self.is_closed and not self.has_caller():
                return None
            writer = Writer()
            self.writers.add(writer)
        _own.set((*_own.get(), writer))
        return writer

    def leave(self, writer: Writer) -> None:
        with self._lock:
            self.unsettled |= not writer.settled
            self.writers.remove(writer)
        _own.set(without(_own.get(), writer))
        if self.is_closed:
            self._notify()
