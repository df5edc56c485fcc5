"""Finds the id up to which a table's events are settled.

A sequence issues ids in order, but their transactions commit in any order. A cursor that took id 8 while 7 was still
open would never come back for 7. On PostgreSQL, a transaction locks the sequence before it draws an id, and keeps that
lock until its outcome is visible. So a probe reads the highest visible id, and afterwards the transactions that have
such a lock. Once those writers have ended, no id up to that maximum can still appear, and it becomes the horizon.

Invariant: a snapshot that is taken after a read of `Horizons.current` sees every event up to that horizon that will
ever commit.
"""

import math
import threading
from typing import NamedTuple

# For how long one shard's probe also serves the others. A read of pg_locks briefly blocks the server's lock manager.
PROBE_GAP = 0.005
# The time without a probe in which a dump may have been restored.
STALE_AFTER = 1.0


class Horizon(NamedTuple):
    """The highest id that a transaction may take."""

    id: int = 0
    server: int = 0  # when the server started for which this holds, or 0 if it holds for any


# For tables whose ids become visible in order.
NO_HORIZON = Horizon(2**63 - 1)


class Sighting(NamedTuple):
    """A maximum, and the transactions that may still commit a lower id, as PID@VIRTUALTRANSACTION."""

    maximum: int
    writers: frozenset[str]


def _is_prepared(writer: str) -> bool:
    return writer.startswith("@")  # it has lost its pid


def still_open(earlier: frozenset[str], present: frozenset[str]) -> frozenset[str]:
    """A session's transaction that has gone may have become any of the prepared ones."""
    one_has_gone = not all(map(_is_prepared, earlier - present))
    return frozenset(writer for writer in present if writer in earlier or (one_has_gone and _is_prepared(writer)))


class Horizons:
    """Follows one table for all shards. It is not locked during a probe, so a hung connection delays no other shard."""

    def __init__(self) -> None:
        self.current = Horizon()
        # Counts the changes. Of two probes that overlap, nobody knows which has read the locks later, so only the first
        # to end counts.
        self.version = 0
        # The maxima rise. Each has more writers than the one before, so the list is no longer than their number.
        self._pending: list[Sighting] = []
        self._probed = -math.inf
        self._lock = threading.Lock()

    def take_turn(self, now: float) -> bool:
        """Reports whether a probe is due, and if so, leaves it to the caller."""
        with self._lock:
            if now - self._probed < PROBE_GAP:
                return False
            self._probed = now
            return True

    def join(self, now: float) -> None:
        """Precedes a consumer's first probe.

        That consumer has no earlier position by which it could notice a restore, so it takes over only a horizon that
        others are following.
        """
        with self._lock:
            is_stale = now - self._probed >= STALE_AFTER
            self._probed = now
        if is_stale:
            self.forget()

    def forget(self) -> None:
        """Is for a database that may have gone back in time, and would then issue ids below the horizon again."""
        with self._lock:
            self.current, self._pending = Horizon(), []
            self.version += 1

    def end_probe(self, version: int, server: int, seen: Sighting) -> None:
        """Takes the version from before the probe."""
        with self._lock:
            if version != self.version:
                return
            self.version += 1
            if server != self.current.server or seen.maximum < self._highest():
                self.current, self._pending = Horizon(0, server), []
            earlier = [*self._pending, seen] if seen.maximum > self._highest() else self._pending
            self._pending = []
            for maximum, writers in earlier:
                writers = still_open(writers, seen.writers)
                if not writers:
                    self.current, self._pending = Horizon(maximum, server), []
                elif self._pending and self._pending[-1].writers == writers:
                    self._pending[-1] = Sighting(maximum, writers)
                else:
                    self._pending.append(Sighting(maximum, writers))

    def _highest(self) -> int:
        return self._pending[-1].maximum if self._pending else self.current.id

    def oldest_writer(self) -> str | None:
        """Returns one of the writers for which the horizon has waited longest."""
        with self._lock:
            return min(self._pending[0].writers) if self._pending else None
