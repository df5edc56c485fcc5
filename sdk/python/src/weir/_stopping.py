"""An event for which a thread can wait together with another, and which shows whether any thread watches it."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from weir._open_jobs import note_sign_of_life


class Stopping(threading.Event):
    def __init__(self) -> None:
        super().__init__()
        self._followers: set[threading.Event] = set()
        self._waits: list[None] = []  # unlike a counter, a list changes atomically
        self.reads = 0

    @property
    def is_awaited(self) -> bool:
        return bool(self._waits or self._followers)

    def is_set(self) -> bool:
        self.reads += 1
        note_sign_of_life()
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        self.reads += 1
        note_sign_of_life()
        self._waits.append(None)
        try:
            return super().wait(timeout)
        finally:
            self._waits.pop()
            note_sign_of_life()

    def set(self) -> None:
        super().set()
        for follower in self._followers.copy():
            follower.set()

    @contextmanager
    def also_setting(self, follower: threading.Event) -> Iterator[None]:
        """Passes on later calls of `set`. Test `is_set` inside the block, before each wait for the follower."""
        self._followers.add(follower)
        try:
            yield
        finally:
            self._followers.discard(follower)
