"""Finds the id up to which a table's events are settled.

A sequence issues ids in order, but their transactions commit in any order. A cursor that took id 8 while 7 was still
open would never come back for 7. On PostgreSQL, a transaction locks the sequence before it draws an id, and keeps that
lock until its outcome is visible. So a probe reads the highest visible id, and afterwards the transactions that have
such a lock. Once those writers have ended, no id up to that maximum can still appear, and it becomes the horizon.

A counter's ids commit in order, so there is no writer to wait for. They need the horizon all the same, because MariaDB
does not take a snapshot atomically: one can have id 8 and lack 7, and only a later one is sure to have both.

Invariant: a snapshot that is taken after a read of `Horizons.current` sees every event up to that horizon that will
ever commit. gaps.py checks that.
"""

import math
import threading
from typing import NamedTuple

from weir._sql.gaps import Gaps, Range

# The time without a probe in which the database may have gone back.
STALE_AFTER = 1.0


class Identity(NamedTuple):
    """Tells the ids of a table from others that reuse their numbers."""

    place: str = ""  # changes with a restore or a move, which replaces the cursor together with the events
    objects: str = ""  # the table, its column, and its sequence or counter
    version: int = 0  # changes whenever a sequence of PostgreSQL is altered or restarted


class Horizon(NamedTuple):
    """The highest id that a transaction may take, with what the latest probe has seen."""

    id: int = 0
    server: int = 0  # tells the server for which this holds from its successor, or is 0
    issued: int = 0
    identity: Identity = Identity()
    # The horizon of the shard's latest batch, if that has found no event. One that turns up below it suggests that the
    # ids have started again, so it waits for a check.
    exhausted: int = 0


# For a schedule, whose positions are times.
NO_HORIZON = Horizon(2**63 - 1)


class Sample(NamedTuple):
    """What one probe has seen."""

    maximum: int  # the highest visible id
    issued: int  # the last id that the sequence or the counter has issued
    identity: Identity
    server: int
    changed: bool  # the table, since its inspection
    writers: frozenset[str]
    version: int  # of the horizons, before the probe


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
        self.gaps = Gaps()
        # By the name of a cursor, an issued id that none of its shards had passed at the time.
        self.bounds: dict[str, float] = {}
        # Counts the changes. Of two probes that overlap, nobody knows which has read the locks later, so only the first
        # to end counts.
        self.version = 0
        self.described = ("", "")  # a writer, and its description
        self._is_description_wanted = False
        self._settled = Horizon()
        # The maxima rise. Each has more writers than the one before, so the list is no longer than their number.
        self._pending: list[Sighting] = []
        self._probed = self._reviewed = -math.inf
        self._lock = threading.RLock()

    @property
    def current(self) -> Horizon:
        """The horizon for a transaction that has yet to begin."""
        with self._lock:
            return self._settled._replace(id=min(self._settled.id, self.gaps.scanned))

    def take_turn(self, now: float, pause: float) -> bool:
        """Reports whether no shard has begun a probe within the pause, and if so, leaves one to the caller."""
        with self._lock:
            if is_due := now - self._probed >= pause:
                self._probed = now
            return is_due

    def take_review(self, now: float, pause: float) -> bool:
        """Is `take_turn` for a review of the gaps."""
        with self._lock:
            if is_due := now - self._reviewed >= pause:
                self._reviewed = now
            return is_due

    def join(self, now: float) -> None:
        """Precedes a consumer's first probe.

        That consumer has no earlier position by which it could notice a restore, so it takes over only a horizon that
        others are following.
        """
        with self._lock:
            if self._probed == -math.inf:
                self._reviewed = now
            if now - self._probed >= STALE_AFTER:
                self._lower()
            self._probed = now

    def forget(self) -> None:
        """Is for a database that has gone back. It would then issue the same ids again, and rightly fill gaps."""
        with self._lock:
            self._lower()
            self.gaps = Gaps()

    def _lower(self) -> None:
        self._settled, self._pending = self._settled._replace(id=0), []
        self.version += 1

    def end_probe(self, sample: Sample) -> tuple[Range, Gaps]:
        """Returns the settled ids whose gaps are not known yet. The range may be empty."""
        with self._lock:
            if sample.version == self.version:
                self.version += 1
                before = self._settled
                is_another_database = sample.server != before.server or sample.identity.place != before.identity.place
                if is_another_database or sample.issued < before.issued:
                    self.forget()
                elif sample.identity != before.identity or sample.maximum < self._highest():
                    self._lower()
                self._settled = Horizon(self._settled.id, sample.server, sample.issued, sample.identity)
                self._settle(Sighting(sample.maximum, sample.writers))
            return Range(self.gaps.scanned + 1, self._settled.id), self.gaps

    def _settle(self, seen: Sighting) -> None:
        earlier = [*self._pending, seen] if seen.maximum > self._highest() else self._pending
        self._pending = []
        for maximum, writers in earlier:
            writers = still_open(writers, seen.writers)
            if not writers:
                self._settled, self._pending = self._settled._replace(id=maximum), []
            elif self._pending and self._pending[-1].writers == writers:
                self._pending[-1] = Sighting(maximum, writers)
            else:
                self._pending.append(Sighting(maximum, writers))

    def _highest(self) -> int:
        return self._pending[-1].maximum if self._pending else self._settled.id

    def _oldest_writer(self) -> str:
        return min(self._pending[0].writers) if self._pending else ""

    def blocker(self) -> str:
        """Describes a writer for which the horizon has waited longest, once a probe has followed the first call."""
        with self._lock:
            self._is_description_wanted = bool(self._pending)
            writer, description = self.described
            return description if writer == self._oldest_writer() else ""

    def writer_to_describe(self) -> str:
        with self._lock:
            is_wanted, self._is_description_wanted = self._is_description_wanted, False
            return self._oldest_writer() if is_wanted else ""
