"""Counts consecutive failures, and decides when they are worth a report and what ends them."""

import sys

from weir._lease import now
from weir._sql.balance import Balance
from weir._sql.caught import Caught
from weir._sql.found_rows import FoundRows
from weir._sql.paths import Path, any_bypassed, current_path
from weir._sql.rows_per_call import calls_of
from weir._sql.step_watch import StepWatch
from weir._sql.write_log import Site

# An outage ends by itself if the handler makes no more calls, since it may simply have nothing to do.
OUTAGE_MEMORY = 60.0
# An application also rolls back on purpose, so its blocks must fail this often, and for this long.
STREAK_LENGTH, STREAK_STALL = 5, 30.0
# Five slow batches could take an hour. Once the failed runs have lasted this long, their errors count instead.
SLOW_RUNS = 30.0
# With commits in between, the failures may be the retries of one bad row, which rarely reach either of these limits.
SPARSE_ERRORS, SPARSE_STALL = 12, 300.0
# A report lasts for several times the pause before the latest failure, which covers a handler's own backoff.
PAUSES_COVERED, MAX_OVERDUE = 3, 600.0


class Streak:
    """Consecutive failures. Their report ends at `until`, unless another renews it."""

    def __init__(self, since: float, load: int = 0) -> None:
        self.since = since
        self.count = 0
        self.until = 0.0
        self.last = now()
        # What the handler had reported and committed by the last failure.
        self.progress = 0
        self.load = load
        self.commits = 0
        self.has_gaps = False  # a block of the shard has succeeded between two failures
        # What the failed blocks have shown; see Caught.
        self.errors = 0
        self.first_errors = 0  # that run was not followed, so it may have had good rows too
        self.duration = 0.0
        self.certain = 0  # the failures since the last doubtful one
        self.reach = sys.maxsize
        self.searches: set[int] = set()  # the numbers of the statements that have found rows before an error
        self.sites: set[Site] = set()
        self.failing_steps: set[Path] = set()  # of the latest
        self.rows_per_call = 1
        self.has_loop = True  # until a failure has been followed
        self.found_rows = FoundRows(load)
        self.watch = StepWatch()
        self.balance = Balance()
        self.in_savepoints = True
        self.has_items = False
        self.empty_poll_at = sys.maxsize  # the count at the first one that is certain

    @property
    def is_sparse(self) -> bool:
        """Reports whether the failures have continued after an empty poll."""
        return self.count > self.empty_poll_at

    def is_long(self, has_many_rows: bool) -> bool:
        may_be_retries = self.has_gaps and self.errors < SPARSE_ERRORS and not has_many_rows
        seconds = SPARSE_STALL if may_be_retries else STREAK_STALL
        failures = max(self.count, self.errors - self.first_errors) if self.duration >= SLOW_RUNS else self.count
        return failures >= STREAK_LENGTH and now() - self.since >= seconds

    def outlasts(self, commit: Caught) -> bool:
        """Reports whether a commit has not reached the step that fails. Any handler that keeps up has empty polls."""
        skips_savepoint = self.in_savepoints and commit.savepoints <= commit.rollbacks
        is_open = now() < self.until or self._has_found_nothing(commit)  # the rows of a quiet shard may be hours apart
        return is_open and (skips_savepoint or self._is_empty(commit))

    def may_be_bypassed(self, commit: Caught) -> bool:
        """Takes a commit without errors, whose rows need not have taken the failing steps."""
        paths = commit.writes.paths()
        return bool(paths) and any_bypassed(paths, self.failing_steps)

    def unproven_rows(self, commit: Caught) -> float:
        """Writes that no failed run has made may give up a whole batch, so they count for one such run at most."""
        writes = commit.writes
        has_new_writes = not writes.sites() <= self.sites
        rows = max(self.found_rows.latest_rows(writes), commit.items or 0)
        if not self.has_loop or (has_new_writes and self.count > 1) or writes.is_more_than_heartbeat:
            rows = max(rows, writes.most_rows_written, *writes.counts().values())
        calls = calls_of(rows, self.rows_per_call)
        return min(calls, self.errors / self.count) if has_new_writes else calls

    def note_rows(self, block: Caught, load: int) -> None:
        self.found_rows.note_block((), block.writes, is_in_other_task=False, rows_per_call=1)
        self.found_rows.note_load(load, rows_per_call=1)

    def _has_found_nothing(self, commit: Caught) -> bool:
        """A search for a duplicate finds nothing either, but a write of the row follows it."""
        writes = commit.writes
        may_be_heartbeat = not writes.is_more_than_heartbeat and self.may_be_bypassed(commit)
        return 0 in writes.row_counts and (not writes.most_rows_written or may_be_heartbeat)

    def _is_empty(self, commit: Caught) -> bool:
        """An empty poll may also write, such as a heartbeat, and may read its settings before it looks for work."""
        if commit.items or (commit.items == 0 and self.has_items):  # some functions return 0 whatever they do
            return not commit.items
        counts = enumerate(commit.writes.row_counts)
        finds_nothing = any(rows == 0 for number, rows in counts if number in self.searches)
        does_less = finds_nothing and not self.found_rows.has_rows and commit.writes.sites() <= self.sites
        is_unknown = self.count == 1  # the statements of the first failure were not followed
        return does_less or (commit.writes.found == 0 and is_unknown) or commit.is_empty_poll(self.reach)

    def add(self, failure: Caught, commits: int) -> None:
        self.has_gaps |= self.count > 1 and commits > self.commits
        self.commits = commits
        self.reach = min(self.reach, failure.reach)
        counts = failure.writes.row_counts[:max(failure.reach, 1)]
        self.searches |= {number for number, rows in enumerate(counts) if rows > 0}
        self.sites |= failure.writes.sites()
        self.failing_steps = failure.failing_steps
        self.rows_per_call = max(self.rows_per_call, failure.rows_per_call)
        self.has_loop = self.count == 1 or failure.has_loop(current_path())
        self.has_items |= bool(failure.items)
        self.in_savepoints &= failure.rollbacks > 0

    def extend(self) -> None:
        """Never shortens the report, because a rare job may fail several times in each of its runs."""
        pause = now() - self.last
        self.until = max(self.until, now() + min(max(PAUSES_COVERED * pause, OUTAGE_MEMORY), pause + MAX_OVERDUE))
        self.count += 1
        self.last = now()
