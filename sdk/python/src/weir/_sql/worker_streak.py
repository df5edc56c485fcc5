"""Adds up the failures of a worker's shards. With many shards, each alone can take hours to have enough of them.

Different shards have different rows, so such failures are not the retries of one bad row.
"""

import sys
from collections.abc import Hashable
from weakref import WeakValueDictionary

from weir._errors import describe
from weir._lease import now
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of
from weir._sql.caught import Caught
from weir._sql.row_ids import RowIds
from weir._sql.streak import STREAK_LENGTH, Streak

WARN_AFTER = 60.0


class WorkerStreak:
    """The failures at one site since any shard may last have handled a row there. Any thread may use it."""

    def __init__(self, shard: Shard, key: Hashable) -> None:
        self._attachments = ownership_of(shard).tenure.attachments
        self._key = key
        self._streak = Streak(now())
        self._shards: WeakValueDictionary[str, Shard] = WeakValueDictionary()
        self._rows = 0  # the failures without the known retries
        self._reach = sys.maxsize
        self._shards_with_rows: set[str] = set()
        self._has_empty_polls = False

    @staticmethod
    def find(shard: Shard, key: Hashable) -> "WorkerStreak | None":
        return ownership_of(shard).tenure.attachments.get(key)

    @staticmethod
    def find_or_begin(shard: Shard, key: Hashable) -> "WorkerStreak":
        attachments = ownership_of(shard).tenure.attachments
        streak: WorkerStreak = attachments.get(key) or attachments.setdefault(key, WorkerStreak(shard, key))
        return streak

    @property
    def has_several_shards(self) -> bool:
        return len(self._shards) > 1

    def add(self, shard: Shard, failure: Caught | None) -> None:
        self._rows += shard.name not in self._shards or not RowIds.of(shard).is_latest_a_retry
        self._shards[shard.name] = shard
        self._streak.extend()
        self._reach = min(self._reach, failure.reach) if failure else self._reach
        ownership_of(shard).clear_stall(self)

    def warn_if_long(self, shard: Shard, kind: str, error: BaseException, is_between_blocks: bool) -> None:
        """Between blocks, a good row leaves no trace unless a poll has found it."""
        streak = self._streak
        is_long = self._rows >= STREAK_LENGTH and now() - streak.since >= WARN_AFTER
        if is_long and self.has_several_shards and (self._has_empty_polls or not is_between_blocks):
            detail = (f"{kind} has had errors {streak.count} times in a row across {len(self._shards)} shards of the "
                      f"worker, most recently this one: {describe(error)}")
            ownership_of(shard).set_stall(self, ERRORS_CAUGHT, detail, streak.since, until=streak.until)

    def note_commit(self, commit: Caught) -> None:
        """Takes a run of the failing block that has not failed."""
        if commit.rows_of_work or commit.items or commit.has_success or not commit.is_empty_poll(self._reach):
            self.end()

    def note_block_beside_step(self, shard: Shard, commit: Caught, has_errors: bool) -> None:
        """If the step is between blocks, rows have passed it once their shard gets to its next block without errors."""
        self._has_empty_polls |= commit.writes.found == 0
        if has_errors:
            self._shards_with_rows.discard(shard.name)
        elif shard.name in self._shards_with_rows:
            self.end()
        elif commit.rows_of_work:
            self._shards_with_rows.add(shard.name)

    def end(self) -> None:
        self._attachments.pop(self._key, None)
        for reference in self._shards.valuerefs():
            if shard := reference():
                ownership_of(shard).clear_stall(self)
