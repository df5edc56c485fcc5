"""Remembers which ids were missing when the horizon passed them.

The horizon rests on assumptions about producers that no inspection can prove, such as that each draws its id in the
transaction that inserts it. Whatever breaks them, the effect is the same: a row appears with an id that was missing. So
a process notes those gaps before it lets any shard pass them, and looks into them again later. Unlike a count of rows,
this names the events, deletions cannot hide them, and ids without gaps leave nothing to do.

Invariant: no row was in a gap at some time after its ids had settled, so any row that is found there later is late.
"""

import bisect
import math
import threading
from collections.abc import Iterator, Sequence
from typing import NamedTuple

# Bounds the memory, and the work of a review. The highest are kept.
MAX_GAPS = 5_000
# Bounds the time in which a late event is not yet reported, and would be forgotten with the process.
LONGEST_REVIEW_PAUSE = 60.0


class Range(NamedTuple):
    """The ids from `low` to `high`, both included."""

    low: int
    high: int

    def __str__(self) -> str:
        return str(self.low) if self.low == self.high else f"{self.low} to {self.high}"

    def without(self, runs: Sequence["Range"]) -> Iterator["Range"]:
        """Yields what remains of the range. The runs are in order, and do not overlap."""
        low = self.low
        for i in range(bisect.bisect_left(runs, low, key=lambda run: run.high), len(runs)):
            if runs[i].low > self.high:
                break
            if runs[i].low > low:
                yield Range(low, runs[i].low - 1)
            low = runs[i].high + 1
        if low <= self.high:
            yield Range(low, self.high)


class Gap(NamedTuple):
    """Is reviewed at pauses that grow with its age, which is counted from its first review."""

    ids: Range
    since: float = math.inf
    due: float = -math.inf


class Gaps:
    """Is replaced when the database may have gone back, which voids the result of any statement that is under way."""

    def __init__(self) -> None:
        self.scanned = 0  # the highest id whose gaps are known
        # The lowest id that a row may have. It stands for all gaps below it, and for the old events that were deleted.
        self._floor = 0
        self._list: list[Gap] = []  # in order
        self._lock = threading.Lock()

    def end_scan(self, scanned: Range, runs: Sequence[Range]) -> None:
        with self._lock:
            low = max(scanned.low, self.scanned + 1)  # another shard may have been faster
            if low <= scanned.high:
                self._list += map(Gap, Range(low, scanned.high).without(runs))
                del self._list[:-MAX_GAPS]
                self.scanned = scanned.high

    def due(self, now: float) -> list[Range]:
        """Begins a review."""
        with self._lock:
            due = [Range(1, self._floor - 1)] if self._floor > 1 else []
            for i, gap in enumerate(self._list):
                if gap.due <= now:
                    since = min(gap.since, now)
                    self._list[i] = Gap(gap.ids, since, now + min((now - since) / 2, LONGEST_REVIEW_PAUSE))
                    due.append(Range(max(gap.ids.low, self._floor), gap.ids.high))
            return due

    def end_review(self, lowest: int) -> None:
        with self._lock:
            self._floor = max(self._floor, lowest)
            self._list = [gap for gap in self._list if gap.ids.high >= self._floor]

    def reported(self, late: Sequence[Range]) -> None:
        """Takes the result of a review, and keeps later ones from finding the same events."""
        with self._lock:
            if late[0].low < self._floor:
                self._list.insert(0, Gap(Range(late[0].low, self._floor - 1)))
                self._floor = late[0].low
            self._list = [gap._replace(ids=rest) for gap in self._list for rest in gap.ids.without(late)]
