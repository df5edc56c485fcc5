"""Reports a step outside the blocks that keeps failing, such as a call to a gateway.

Each block of such a handler commits: one finds the rows, and another may record their failures. The errors must be
logged, because some handlers do their ordinary work after a timeout or a cache miss.
"""

import logging
import threading
from typing import NamedTuple
from weakref import WeakKeyDictionary

from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql.background import current_task_or_thread
from weir._sql.caught import Caught
from weir._sql.failing import Attempt
from weir._sql.failures import may_mean_no_work
from weir._sql.optional import is_optional
from weir._sql.paths import Path, current_path, may_bypass, order, order_in_task, path_of, whole_path_of
from weir._sql.streak import OUTAGE_MEMORY

_KIND = "a step outside its transactions"
_LOGGED = "error logged outside a block"
_FAILED_TASKS = "tasks and threads that have logged an error for their current row"
_COUNTED = "_weir_counted"


class _Logged(NamedTuple):
    error: BaseException
    level: int
    raised_at: Path
    logged_at: Path
    time: float
    load: int

    def is_passed_by(self, path: Path) -> bool:
        return _is_between(self.raised_at, path, self.logged_at)


class _Aftermath(NamedTuple):
    """The blocks of a task since its error. The error itself would keep the task alive."""

    raised_at: Path
    logged_at: Path
    blocks: set[Path]


class _FoundWork:
    """A run of a block that has found rows. Concurrent tasks all find theirs before the first of them fails."""

    def __init__(self, commit: Caught) -> None:
        self.rows = max(commit.writes.found, 1)
        self._finder = current_task_or_thread()
        self._time = now()

    def would_have_failed(self, logs_own_errors: bool) -> bool:
        """Reports whether an error of these rows would have been logged by now."""
        finder = self._finder
        has_ended = finder not in threading.enumerate() if isinstance(finder, threading.Thread) else finder.done()
        has_moved_on = has_ended or finder is current_task_or_thread()
        return (logs_own_errors and has_moved_on) or now() - self._time >= OUTAGE_MEMORY


class _Series:
    """Tells the blocks that only a good row reaches from those that also run while every row fails."""

    def __init__(self, latest: _Logged) -> None:
        self._latest = latest
        self._next_block: Path = ()  # the first after the latest error, unless that was in an `except` clause
        self._with_work: dict[Path, _FoundWork] = {}  # the blocks that have found work since the latest error
        # A pass of the handler's loop ends with a block that precedes the failing step.
        self._in_pass: set[Path] = set()
        self._has_pass_failed = False
        self._after_each_failure: set[Path] | None = None  # such as a heartbeat
        self._searches: dict[Path, bool] = {}  # the blocks before the step, and whether each has last found work

    def add(self, logged: _Logged, commit: Caught) -> None:
        path = current_path()
        self._latest = logged
        self._next_block = () if commit.outer_error is not None else path
        self._with_work = {self._next_block: _FoundWork(commit)} if commit.has_found_work else {}
        self._in_pass = set()
        self._has_pass_failed = True
        if self._searches and not any(self._searches.values()):
            self._searches[logged.raised_at] = True  # the step gets its work from elsewhere
        if order(path, logged.raised_at) < 0:
            self._end_pass(path, commit)

    @property
    def step(self) -> Path:
        return self._latest.raised_at

    def rows_without_error(self, commit: Caught) -> int:
        """Returns how many such rows a block shows."""
        path = current_path()
        handled = commit.outer_error
        if handled is not None and (handled is self._latest.error or whole_path_of(handled) == self.step):
            return 0  # the `except` clause may also log after its block
        place = order(path, self.step)
        place_in_task = 0 if place else order_in_task(path, path_of(self._latest.error))
        if self._latest.is_passed_by(path) or (place_in_task > 0 and handled is None):
            return 1
        if place > 0:
            return int(self._follows_good_row(path))
        found = self._replace_found_work(path, commit, logs_own_errors=not place_in_task)
        if place < 0:
            self._end_pass(path, commit)
            return found
        # A block that ends with a read in another task only looks for work.
        return found or int(commit.ends_with_write and not self._next_block and not place_in_task)

    def _follows_good_row(self, path: Path) -> bool:
        if self._searches and not any(self._searches.values()):
            return False  # without rows, this pass has not tried the step
        is_repeated = path in self._in_pass or path == self._next_block
        self._in_pass.add(path)
        return is_repeated or (self._after_each_failure is not None and path not in self._after_each_failure)

    def _replace_found_work(self, path: Path, commit: Caught, logs_own_errors: bool) -> int:
        """A block may claim rows, so only its next run shows that they have passed the step without an error."""
        earlier = self._with_work.get(path)
        if earlier and not earlier.would_have_failed(logs_own_errors):
            return 0
        self._with_work.pop(path, None)
        if commit.has_found_work and (commit.writes.sites() or path == self._next_block):
            self._with_work[path] = _FoundWork(commit)
        return earlier.rows if earlier else 0

    def _end_pass(self, path: Path, search: Caught) -> None:
        self._searches[path] = search.has_found_work
        if self._has_pass_failed:
            earlier = self._after_each_failure
            self._after_each_failure = self._in_pass if earlier is None else self._in_pass & earlier
        self._in_pass = set()
        self._has_pass_failed = False


def note_logged(shard: Shard, error: BaseException, level: int) -> None:
    """The next block decides whether the error counts, unless another error comes first."""
    attachments = ownership_of(shard).attachments
    if _COUNTED in vars(error) or may_mean_no_work(error) or is_optional(error):
        return
    logged = _Logged(error, level, whole_path_of(error), current_path(), now(), shard.load)
    if level >= logging.ERROR:
        failed = attachments.setdefault(_FAILED_TASKS, WeakKeyDictionary())
        failed[current_task_or_thread()] = _Aftermath(logged.raised_at, logged.logged_at, set())
    earlier: _Logged | None = attachments.get(_LOGGED)
    if earlier and earlier.level >= logging.ERROR:
        if level < logging.ERROR or error is earlier.error:
            return
        if shard.load == earlier.load and now() - earlier.time < OUTAGE_MEMORY:
            Attempt(shard, _KIND, None).doubted(earlier.error, None)
        elif _KIND not in attachments:  # the handler may do its work without any block
            end_series(shard)
    attachments[_LOGGED] = logged


def has_errors(shard: Shard) -> bool:
    attachments = ownership_of(shard).attachments
    return _LOGGED in attachments or _KIND in attachments


def note_commit(shard: Shard, caught: Caught) -> None:
    """A warning counts only if its `except` clause opens the block, because it may precede a successful retry."""
    if not has_errors(shard):
        return
    attachments = ownership_of(shard).attachments
    logged: _Logged | None = attachments.pop(_LOGGED, None)
    if caught.has_success:
        end_series(shard)
        return
    path = current_path()
    since_own_error = _count_since_own_error(shard, path)
    counts = logged is not None and (logged.error is caught.outer_error or logged.level >= logging.ERROR)
    if logged and counts:
        attachments.setdefault(_KIND, _Series(logged)).add(logged, caught)
        Attempt(shard, _KIND, None).doubted(logged.error, caught)
    if logged and not caught.outer_error and logged.is_passed_by(path):
        _note_rows_without_error(shard, 1, path, is_proven=not may_bypass(path, logged.raised_at))
    elif (series := attachments.get(_KIND)) and not counts and since_own_error != 1:
        if rows := series.rows_without_error(caught):
            _note_rows_without_error(shard, rows, path, not since_own_error and not may_bypass(path, series.step))


def _note_rows_without_error(shard: Shard, rows: int, path: Path, is_proven: bool) -> None:
    attempt = Attempt(shard, _KIND, None)
    attempt.note_unproven(rows, path)
    if is_proven or not attempt.follows_failure:
        end_series(shard)


def _count_since_own_error(shard: Shard, path: Path) -> int:
    """Numbers the blocks in which a task may record its error or give its row up, and returns 0 for any other.

    Each task counts by itself, because concurrent ones may all log their errors first.
    """
    failed = ownership_of(shard).attachments.get(_FAILED_TASKS, {})
    task = current_task_or_thread()
    own: _Aftermath | None = failed.get(task)
    if not own:
        return 0
    is_next_row = path in own.blocks or order(path, own.raised_at) < 0
    if _is_between(own.raised_at, path, own.logged_at) or (own.blocks and is_next_row):
        del failed[task]
        return 0
    own.blocks.add(path)
    return len(own.blocks)


def _is_between(raised_at: Path, path: Path, logged_at: Path) -> bool:
    """Recognizes a block between the failing call and its `except` clause."""
    return order(path, raised_at) > 0 > order(path, logged_at)


def note_failed_block(error: BaseException) -> None:
    """Such an error is counted at the site of its block."""
    vars(error)[_COUNTED] = True


def end_series(shard: Shard) -> None:
    ownership_of(shard).attachments.pop(_KIND, None)
    Attempt(shard, _KIND, None).succeeded()
