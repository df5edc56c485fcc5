"""Reports transactions that keep failing. A handler that logs its errors and calls again would otherwise look fine."""

import asyncio
from collections.abc import Hashable

from weir._errors import decisive, describe
from weir._lease import now
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of
from weir._sql.caught import Caught, Verdict
from weir._sql.excuse_limit import ExcuseLimit
from weir._sql.failures import (
    TRANSIENT, CommitUnknown, RolledBack, classify, is_duplicate, may_mean_no_work, needs_repair,
)
from weir._sql.found_rows import FoundRows
from weir._sql.optional import in_optional_step
from weir._sql.paths import Path
from weir._sql.row_ids import RowIds
from weir._sql.sites import in_view
from weir._sql.streak import STREAK_LENGTH, Streak
from weir._sql.worker_streak import WorkerStreak

# After how long a database's failures count as a stall.
OUTAGE_STALL = 2.0
# Empty polls for this long end the report of failures that had none in between.
QUIET = 5.0
# Any other error of a view may be its client's, who is told of it.
BUGS = (AttributeError, ImportError, NameError, TypeError)
# What a transaction sees of a timeout around it, or inside it.
TIMEOUTS = (asyncio.CancelledError, asyncio.TimeoutError, TimeoutError)


class Outage:
    """A shard's consecutive transactions that one database has failed."""

    def __init__(self) -> None:
        self._streak: Streak | None = None

    def note_failure(self, shard: Shard, error: BaseException, began: float, has_run: bool) -> None:
        cause = decisive(error)
        is_outage = classify(error) in TRANSIENT or isinstance(cause, (CommitUnknown, RolledBack))
        if is_outage or needs_repair(cause):
            detail = f"its transactions fail, most recently with this error: {describe(error)}"
        elif isinstance(cause, TIMEOUTS) and not shard.stopping.is_set():
            detail = "its transactions time out or are canceled before they commit"
        else:
            if has_run:  # the database has served the block, whose error is its own
                self.end(shard)
            return
        streak = self._streak or Streak(began)
        self._streak = streak
        streak.extend()
        if is_outage or streak.count > 1:  # a single other failure may be that of one request
            ownership_of(shard).set_stall(self, "SHARD_DATABASE_WAIT", detail, streak.since, OUTAGE_STALL, streak.until)

    def end(self, shard: Shard) -> None:
        self._streak = None
        ownership_of(shard).clear_stall(self)


class Attempt:
    """One run of a block, its hooks or a query. Runs that fail in a row at one site are reported, whatever the error.

    Each site counts by itself, because a handler that can read its next batch may still be unable to write it. The
    count outlasts the report, so that a job that runs only now and then is reported too.
    """

    def __init__(self, shard: Shard, kind: str, site: Hashable) -> None:
        self.began = now()
        self.caught: Caught | None = None  # of its blocks, once the application's code has entered one
        self._shard = shard
        self._kind = kind
        self._key = (kind, site)
        self._progress = ownership_of(shard).reported_progress

    @property
    def follows_failure(self) -> bool:
        return self._streak is not None

    @property
    def worker_streak(self) -> WorkerStreak | None:
        return WorkerStreak.find(self._shard, self._key)

    def succeeded(self) -> None:
        self._end_worker_streak()
        if self._end_streak():
            ownership_of(self._shard).attachments.pop((ExcuseLimit, self._key), None)

    def committed(self, caught: Caught) -> None:
        """Skipping a duplicate is work. Failing to find a row is not, although a poll may count the item as load."""
        verdict = caught.conclude()
        if streak := self._streak:
            streak.note_rows(caught, self._shard.load)
        if caught.warnings:
            self.note_failed_rows(caught.warnings)
        if verdict in (Verdict.DOUBTFUL, Verdict.FAILED) and (error := caught.error) is not None:
            is_idle = caught.is_expected and self._is_idle(error)
            self._count(error, is_idle and (is_duplicate(error) or not self._has_new_load()), caught, verdict)
            if caught.unproven_rows:
                self.note_unproven(caught.unproven_rows, caught.writes.paths())
            return
        ownership_of(self._shard).commits += 1
        if not streak and (shared := self.worker_streak):
            shared.note_commit(caught)
        if streak and verdict == Verdict.CLEAN and streak.outlasts(caught):
            if streak.count > 1:
                streak.empty_poll_at = min(streak.empty_poll_at, streak.count)
            if not streak.is_sparse and now() - streak.last >= QUIET:  # a user may have removed the bad row
                ownership_of(self._shard).clear_stall(self._key)
        elif streak and verdict == Verdict.CLEAN and streak.may_be_bypassed(caught):
            self.note_unproven(streak.unproven_rows(caught), caught.writes.paths())
        elif streak:
            self.succeeded()

    def note_failed_rows(self, count: int) -> None:
        """Takes rows that begin no series, but are no success either, as when a plain warning announces a retry."""
        if streak := self._streak:
            streak.balance.add_failures(count)

    def note_unproven(
        self, rows: float, writes: list[Path], block: Hashable = None, trusts_return: bool = True,
        found_rows: FoundRows | None = None,
    ) -> None:
        """Takes rows that have either succeeded or bypassed the failing step. They reduce a stall to a warning."""
        streak = self._streak
        if not streak:
            return
        if rows and not streak.watch.is_broken(self._shard):
            self._end_worker_streak()
            streak.balance.add_passes(rows, block)
        is_proven = trusts_return and streak.watch.has_succeeded(self._shard)
        streak.certain = 0
        has_enough = streak.balance.shows_good_rows
        ownership = ownership_of(self._shard)
        is_idle = not rows and (found_rows or streak.found_rows).has_found_nothing
        has_expired = now() >= streak.until and not is_idle
        if is_proven or has_expired or (has_enough and not streak.watch.may_be_filtered(writes)):
            self.succeeded()
        elif has_enough and self._may_excuse(streak):
            self._end_streak()
        else:
            ownership.reduce_to_warning(self._key)

    def failed(self, error: BaseException, may_be_optional: bool = False, caught: Caught | None = None) -> None:
        """Load shows that the handler can work without something that may be optional, such as a replica."""
        if caught:
            caught.note_uncaught(error)
        self._count(error, self._is_idle(error) or (may_be_optional and self._has_new_load()), caught, Verdict.FAILED)

    def doubted(self, error: BaseException, step: Path = (), caught: Caught | None = None) -> None:
        self._count(error, False, caught, Verdict.DOUBTFUL, step)

    @property
    def _streak(self) -> Streak | None:
        return ownership_of(self._shard).attachments.get(self._key)

    def _may_excuse(self, streak: Streak) -> bool:
        attachments = ownership_of(self._shard).attachments
        limit: ExcuseLimit = attachments.setdefault((ExcuseLimit, self._key), ExcuseLimit(streak))
        return limit.excuses(streak)

    def _end_worker_streak(self) -> None:
        if shared := self.worker_streak:
            shared.end()

    def _end_streak(self) -> bool:
        ownership = ownership_of(self._shard)
        streak = ownership.attachments.pop(self._key, None)
        if streak:
            ownership.clear_stall(self._key)
        return streak is not None

    def _is_idle(self, error: BaseException) -> bool:
        """Progress between two runs means an idle shard, if the error allows that. Progress in a block is undone."""
        streak = self._streak
        return streak is not None and self._progress > streak.progress and may_mean_no_work(decisive(error))

    def _has_new_load(self) -> bool:
        streak = self._streak
        return streak is not None and self._shard.load > streak.load

    def _count(
        self, error: BaseException, is_excused: bool, caught: Caught | None, verdict: Verdict, step: Path = (),
    ) -> None:
        if self._shard.stopping.is_set() or in_optional_step.get():
            return
        if not isinstance(decisive(error), BUGS) and in_view():
            return
        ownership = ownership_of(self._shard)
        streak = self._streak
        if is_excused or may_mean_no_work(decisive(error)):
            self._end_worker_streak()
        if not streak or is_excused:
            ownership.clear_stall(self._key)
            streak = Streak(self.began, self._shard.load)
            ownership.attachments[self._key] = streak
        streak.extend()
        streak.progress = ownership.reported_progress
        streak.load = self._shard.load
        errors = max(caught.count if caught else 0, 1)
        streak.errors += errors
        streak.balance.add_failures(errors)
        streak.first_errors = streak.first_errors or streak.errors
        streak.duration += now() - self.began
        streak.certain = streak.certain + 1 if verdict == Verdict.FAILED else 0
        if caught:
            streak.add(caught, ownership.commits)
        streak.watch.note_error(self._shard, error, {step} if step else streak.failing_steps)
        shared = WorkerStreak.find_or_begin(self._shard, self._key)
        shared.add(self._shard, caught)
        has_many_rows = shared.has_several_shards and RowIds.of(self._shard).new_rows(streak.since) >= STREAK_LENGTH
        if streak.is_long(has_many_rows):
            self._report(streak, error, has_many_rows)
        else:
            shared.warn_if_long(self._shard, self._kind, error, is_between_blocks=bool(step))

    def _report(self, streak: Streak, error: BaseException, has_many_rows: bool) -> None:
        may_be_one_row = streak.is_sparse and streak.errors == streak.count and not needs_repair(decisive(error))
        is_certain = streak.certain >= STREAK_LENGTH and streak.is_long(has_many_rows=False)  # ids may count attempts
        if is_certain and (has_many_rows or not may_be_one_row):
            reason = "SHARD_TX_FAILING"
            detail = f"has failed {streak.certain} times in a row, most recently with this error"
        elif streak.balance.has_passes:
            reason = ERRORS_CAUGHT
            detail = (f"has had errors {streak.count} times, and its other rows may only have been skipped (call "
                      "weir.sql.note_success for each good row); the latest error")
        else:
            reason = ERRORS_CAUGHT
            detail = f"has had errors {streak.count} times in a row, most recently this one"
        detail = f"{self._kind} {detail}: {describe(error)}"
        ownership_of(self._shard).set_stall(self._key, reason, detail, streak.since, until=streak.until)
