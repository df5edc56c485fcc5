"""Decides whether a block that commits has worked, found nothing to do, or only caught errors.

A caught error counts against the block unless something shows that other rows have succeeded. A write alone does not
show that, because it may record the failure. docs/shards/python.md states the rules for users.
"""

import logging
import math
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum, auto

from weir._errors import clip, describe
from weir._lease import now
from weir._sql.caught_errors import CaughtError, Tally, root_cause, severity
from weir._sql.failures import Failure, classify, may_mean_no_work, needs_repair
from weir._sql.optional import is_optional
from weir._sql.paths import Path, any_bypassed, can_fail_again, current_path, passes, path_of
from weir._sql.rows_per_call import rows_per_call_of, chunk_size
from weir._sql.syntax import Syntax, target
from weir._sql.write_log import Site, WriteLog

# An awaitable block begins on a greenlet, which cannot see the error that its task is handling.
handled_by_task: ContextVar[BaseException | None] = ContextVar("weir_handled_by_task", default=None)


class Verdict(Enum):
    CLEAN = auto()  # it has caught no error that counts, and may have found nothing to do
    WORKED = auto()  # despite its errors
    DOUBTFUL = auto()  # an optional step may have failed, or every row
    FAILED = auto()


class Caught:
    """Follows a block's statements and errors. If its last run has failed, the block `is_suspect`."""

    def __init__(self, is_suspect: bool) -> None:
        self.writes = WriteLog()
        self.savepoints = 0
        self.rollbacks = 0
        self.items: int | None = None  # as the function of a poll has said
        self.has_success = False  # the application has called note_success
        self.unproven_rows = 0  # had no error, but may have bypassed the step at which others have failed
        self.warnings = 0  # without an exception
        self.is_open = True
        self.first_error_time = math.inf
        self.last_error_time = 0.0
        self.on_error: Callable[[BaseException], None] | None = None
        self._is_suspect = is_suspect
        self._tally = Tally()
        self._latest: CaughtError | None = None  # is not in the tally yet
        self.outer_error = sys.exc_info()[1] or handled_by_task.get()  # the block may itself be inside an `except`
        self._last_sql: str | bytes = ""  # is parsed only on demand
        self._writing: Callable[[str | bytes], object] = bool
        self._undone: set[Site] = set()  # by a rollback whose error is not known yet
        self._lock = threading.RLock()  # the threads of a pool may log at once
        self._chunk = 1
        self._handlings: set[tuple[Path, Path]] = set()  # where an error was raised, and where it was handled
        self._statements = 0
        self._first_error_at = sys.maxsize

    @property
    def error(self) -> BaseException | None:
        """The error that has most likely failed the block."""
        errors = [error for error in (self._tally.worst, self._latest) if error and not error.is_harmless]
        return max(errors, key=severity).error if errors else None

    @property
    def latest_error(self) -> BaseException | None:
        return self._latest.wrapper if self._latest else None

    @property
    def is_expected(self) -> bool:
        return self._tally.worst is not None and self._tally.worst.is_expected

    @property
    def count(self) -> int:
        return self._tally.errors

    @property
    def failing_steps(self) -> set[Path]:
        return self._tally.steps

    @property
    def rows_per_call(self) -> int:
        """The most rows that one error may have failed."""
        search = self.writes.search
        return max((rows_per_call_of(self._chunk, *paths, search) for paths in self._handlings.copy()), default=1)

    @property
    def reach(self) -> int:
        """The most statements with which another run would not get as far as this failed one."""
        return min(self._first_error_at, self._statements - 1)

    @property
    def _ends_with_write(self) -> bool:
        return bool(self._writing(self._last_sql))

    @property
    def rows_of_work(self) -> int:
        """A claim may follow a statement that usually finds nothing, such as one that releases expired claims."""
        return max((1 if rows < 0 else rows for rows in self.writes.row_counts), default=0)

    def has_loop(self, block: Path) -> bool:
        """Reports whether the block can have further errors after one, or else handles a single row."""
        return any(can_fail_again(*paths, before=block) for paths in self._handlings.copy())

    def is_empty_poll(self, reach: int) -> bool:
        """Such a block ends with its search for work, which is a read, or an UPDATE with RETURNING."""
        ends_with_search = self._statements == 1 or not self._ends_with_write or self.writes.row_counts[-1:] == [0]
        return self._statements <= reach and ends_with_search

    def conclude(self) -> Verdict:
        """Follows the commit. A block that was not suspect has no known writes, so its next run has to clear it."""
        with self._lock:
            self._finish_latest()
            worst = self._tally.worst
            if not worst or worst.is_harmless or self._has_only_skipped(worst):
                return Verdict.WORKED if self.has_success else Verdict.CLEAN
            if needs_repair(worst.error):
                return Verdict.FAILED
            rows = self._rows_without_error()
            has_passed = bool(rows) and not any_bypassed([site.path for site in rows], self.failing_steps)
            if self.has_success or has_passed:
                return Verdict.WORKED
            self.unproven_rows = max(rows.values(), default=0) // self.rows_per_call
            may_have_worked = self.writes.sites() or (self.items or 0) > self.count
            return Verdict.FAILED if worst.fails_row and not may_have_worked else Verdict.DOUBTFUL

    def note_error(self, error: BaseException | None, undone: set[Site]) -> None:
        """Takes an error that has failed a statement, or has made the application roll back."""
        self._undone |= undone
        if noted := self._note(error):
            noted.fails_row = True

    def note_uncaught(self, error: BaseException) -> None:
        """A block that has found no rows may itself raise to roll back, and has none to give up later."""
        is_idle = may_mean_no_work(error) or (self.writes.found == 0 and len(path_of(error)) == 1)
        if not is_idle:
            self._tally.steps.add(self.writes.moment_of(error).path)

    def note_logged(self, error: BaseException | None, level: int) -> None:
        noted = self._note(error)
        if noted and level >= logging.ERROR and classify(noted.error) != Failure.DISCONNECTED:  # as a replica may be
            noted.note_failed_row()
            noted.skips_work = False

    def note_statement(self, sql: str | bytes, syntax: Syntax, cursor: object) -> None:
        start = (sql[:9] if isinstance(sql, str) else sql[:9].decode("latin-1")).upper()
        self.writes.end_statement()
        if start.startswith("ROLLBACK"):
            self.rollbacks += 1
            self.note_error(sys.exc_info()[1], self.writes.undo_savepoint(sql))
        elif start == "SAVEPOINT":
            self.savepoints += 1
            if self._is_suspect:
                self.writes.set_savepoint(sql)
        elif not start.startswith("RELEASE"):
            handled = sys.exc_info()[1]
            if handled or self._is_suspect:
                self._note_query(sql, bool(syntax.writing(sql)), cursor, handled)
            self._last_sql = sql
            self._writing = syntax.writing
        self._statements += 1

    def note_change(self, describe_as_sql: Callable[[], str]) -> None:
        """Takes a change to an object of an ORM, whose statement may come only after the `try` or `except` clause."""
        handled = sys.exc_info()[1]
        if handled or (self._is_suspect and self._last_sql):
            self.writes.end_statement()
            self._note_query(describe_as_sql(), True, None, handled)

    def explain(self, event: str) -> str:
        """Adds the error that has led to an event."""
        return f"{event} after {clip(describe(self.error), 200)}" if self.error else event

    def _has_only_skipped(self, worst: CaughtError) -> bool:
        """An `except` clause may count duplicates or retries. Only after a duplicate does the row's work continue."""
        return worst.skips_work and bool(self.writes.sites(only_after_error=not worst.is_expected))

    def _rows_without_error(self) -> dict[Site, int]:
        """Returns the writes that show such rows, and how many. Rows may fail at different steps, and must pass all."""
        tally = self._tally
        if tally.span is None:
            return {}
        counts = self.writes.counts()
        shared = self.writes.of_clean_passes(*tally.span, tally.errors)  # the failed rows may have made these too
        rows = {site: max(counts[site] - tally.errors, 1) for site in shared}
        passing = [{site for site in counts if passes(site.path, *origin)} for origin in tally.origins]
        exact = tally.undone.union(*passing) if all(passing) else tally.undone
        return rows | {site: counts[site] for site in exact & counts.keys()}

    def _note_query(self, sql: str | bytes, is_write: bool, cursor: object, handled: BaseException | None) -> None:
        noted = self._note(handled)
        if noted:
            noted.note_reaction(sql, is_write)
        self._undone = set()
        if self._is_suspect:
            self.writes.begin_query(sql, cursor)
        if is_write and self._is_suspect and (not noted or noted.is_expected):
            self.writes.begin_write(sql, follows_error=self.error is not None)

    def _note(self, error: BaseException | None) -> CaughtError | None:
        if error is None or error is self.outer_error or is_optional(error):
            return None
        with self._lock:
            if not self._latest or self._latest.cause is not root_cause(error):
                self._finish_latest()
                self._latest = CaughtError(error, target(self._last_sql)[1], self.writes.moment_of(error))
                self._first_error_at = min(self._first_error_at, self._statements)
                self.last_error_time = now()
                self.first_error_time = min(self.first_error_time, self.last_error_time)
                if self._is_suspect and not self._latest.is_expected:
                    self._chunk = max(self._chunk, chunk_size(error))
                    self._handlings.add((self._latest.moment.path, current_path()))
                if self.on_error:
                    self.on_error(error)
            self._latest.note_sighting(error)
            self._latest.undone |= self._undone
            self._undone = set()
            return self._latest

    def _finish_latest(self) -> None:
        if self._latest:
            self._tally.add(self._latest)
        self._latest = None
