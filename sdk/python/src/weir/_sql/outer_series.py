"""Counts the rows that a handler's blocks show without an error, while a step between those blocks has errors."""

import logging
import threading
from typing import NamedTuple

from weir._lease import now
from weir._open_jobs import Job, current_job
from weir._sql.background import current_task_or_thread
from weir._sql.batches import Batches
from weir._sql.caught import Caught
from weir._sql.found_rows import FoundRows
from weir._sql.handover import Handover
from weir._sql.messages import tests_http_status
from weir._sql.paths import (
    Path, check_of, excludes_failed_row, has_returned_at, is_other_branch, may_bypass, order, order_in_task, path_of,
    shares_loop, whole_path_of,
)
from weir._sql.rows_per_call import WHOLE_BATCH, rows_per_call_of
from weir._sql.streak import OUTAGE_MEMORY


class Logged(NamedTuple):
    error: BaseException
    level: int
    raised_at: Path
    logged_at: Path
    time: float
    load: int
    chunk: int
    task_id: int
    job: Job | None
    excused: int = 0  # the errors before it that load has excused, and whose rows the next blocks may still record

    @property
    def has_retry_succeeded(self) -> bool:
        entry = self.error.__traceback__
        return self.level < logging.ERROR and entry is not None and has_returned_at(entry.tb_frame, entry.tb_lineno)

    def is_passed_by(self, path: Path) -> bool:
        return excludes_failed_row(path, self.raised_at, self.logged_at)


class _FoundWork:
    """A run of a block that has found rows. Concurrent tasks all find theirs before the first of them fails."""

    def __init__(self, rows: int, handover: Handover | None) -> None:
        self._rows = rows
        self._handover = handover
        self._finder = current_task_or_thread()
        self._time = now()

    def rows_handled(self, chunk: int) -> int:
        return min(self._rows, chunk * self._handover.most_calls_since()) if self._handover else self._rows

    def would_have_failed(self, logs_own_errors: bool) -> bool:
        """Reports whether an error of these rows would have been logged by now."""
        finder = self._finder
        has_ended = finder not in threading.enumerate() if isinstance(finder, threading.Thread) else finder.done()
        has_moved_on = has_ended or finder is current_task_or_thread()
        return (logs_own_errors and has_moved_on) or now() - self._time >= OUTAGE_MEMORY


class Series:
    """Tells the blocks that only a good row reaches from those that also run while every row fails."""

    def __init__(self, latest: Logged) -> None:
        self.found_rows = FoundRows(latest.load)
        self._latest = latest
        self._chunk = latest.chunk
        self._batches = Batches()
        self._has_one_error = True
        self._next_block: Path = ()  # the first after the latest error, unless that was in an `except` clause
        self._with_work: dict[Path, _FoundWork] = {}  # the blocks that have found work since the latest error

    @property
    def step(self) -> Path:
        return self._latest.raised_at

    @property
    def rows_per_call(self) -> int:
        return rows_per_call_of(self._chunk, self.step, self._latest.logged_at, self._batches.search)

    def add(self, logged: Logged, path: Path, commit: Caught) -> None:
        self._has_one_error &= logged is self._latest
        self._batches.has_failed = True
        self._chunk = max(self._chunk, logged.chunk)
        self._latest = logged
        self._next_block = () if commit.outer_error is not None else path
        self._with_work = {self._next_block: self._found_work(path, commit)} if commit.rows_of_work else {}

    def note_block(self, path: Path, commit: Caught) -> None:
        place = self._place_of(path)
        if place > 0 or order_in_task(path, path_of(self._latest.error)) > 0:
            return
        if place:
            self._batches.note_block_before_step(path, commit.rows_of_work)
        rows_per_call = rows_per_call_of(self._chunk, self.step, self._latest.logged_at, path)
        self.found_rows.note_block(path, commit.writes, is_in_other_task=not place, rows_per_call=rows_per_call)

    def calls_for(self, rows: int, path: Path, commit: Caught) -> float:
        """Converts a block's rows without an error to the calls of the step that may have succeeded."""
        if self.found_rows.needs_search(path, self.step):
            return self.found_rows.take_searched(path, rows)
        writes = commit.writes
        calls = rows if self._chunk == 1 else max(rows, writes.most_rows_written) / self._chunk
        calls = self.found_rows.take_any(path, calls, writes)
        has_own_rows = writes.is_more_than_heartbeat or shares_loop(path, self.step, after=self._batches.search)
        if self.is_in_other_task(path) or not has_own_rows:
            return calls
        return max(calls, rows / self._assumed_rows_per_call, self._batches.count_once(path))

    def is_in_other_task(self, path: Path) -> bool:
        return not order(path, self.step) and not order_in_task(path, path_of(self._latest.error))

    def trusts_return(self, path: Path, calls: float) -> bool:
        """Reports whether a return of the step shows a good row by the time of a block.

        Another task may be between two calls for one row, of which only the first succeeds, or may have had no rows.
        """
        job = self._latest.job
        return not self.is_in_other_task(path) or (calls > 0 and job is not None and not job.peers.oldest(1))

    def is_ended_by(self, path: Path) -> bool:
        """Takes a block with rows that have no error of their own. They may still share that of their batch."""
        is_recent = now() - self._latest.time < OUTAGE_MEMORY
        is_own_task = self._latest.task_id == id(current_task_or_thread())
        rows_per_call = self._assumed_rows_per_call if is_own_task else self._chunk
        may_share_error = is_recent and self._batches.has_failed and rows_per_call > 1
        step = self._check if tests_http_status(self._latest.error, self._check) else self.step
        return not may_bypass(path, step) and (not may_share_error or self._latest.is_passed_by(path))

    @property
    def _check(self) -> Path:
        return check_of(self.step, is_message=self._latest.error.__traceback__ is None)

    @property
    def _assumed_rows_per_call(self) -> int:
        """The first error may have failed a batch that was found before the series began."""
        return WHOLE_BATCH if self._has_one_error and not self._batches.search else self.rows_per_call

    def rows_without_error(self, path: Path, commit: Caught) -> int:
        handled = commit.outer_error
        if handled is not None and (handled is self._latest.error or whole_path_of(handled) == self.step):
            return 0  # the `except` clause may also log after its block
        place = self._place_of(path)
        place_in_task = 0 if place else order_in_task(path, path_of(self._latest.error))
        if place > 0 or (place_in_task > 0 and handled is None):
            return int(not (place and self.found_rows.is_pass_empty and self.found_rows.needs_search(path, self.step)))
        return self._replace_found_work(path, commit, logs_own_errors=not place_in_task)

    def _place_of(self, path: Path) -> int:
        """The block of a good row may precede an `else` clause that logs the bad ones."""
        place = order(path, self.step)
        return 1 if place < 0 and is_other_branch(path, self.step, self._check) else place

    def _replace_found_work(self, path: Path, commit: Caught, logs_own_errors: bool) -> int:
        """A block may claim rows, so only its next run shows that they have passed the step without an error."""
        earlier = self._with_work.get(path)
        if earlier and not earlier.would_have_failed(logs_own_errors):
            return 0
        self._with_work.pop(path, None)
        if commit.rows_of_work and (commit.writes.sites() or path == self._next_block):
            self._with_work[path] = self._found_work(path, commit)
        return earlier.rows_handled(self._chunk) if earlier else 0

    def _found_work(self, path: Path, commit: Caught) -> _FoundWork:
        """A block that reads nothing is no claim, and may store the results of the other jobs."""
        job = self._latest.job
        if job and job is not current_job.get() and commit.writes.reads and self.is_in_other_task(path):
            return _FoundWork(commit.rows_of_work, Handover(job, self.step))
        return _FoundWork(commit.rows_of_work, None)
