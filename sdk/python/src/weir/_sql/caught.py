"""Decides whether a block that commits has worked, found nothing to do, or only caught errors.

A caught error counts against the block unless something shows that other rows have succeeded. A write alone does not
show that, because it may record the failure. docs/shards/python.md states the rules for users.
"""

import logging
import sys
from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum, auto

from weir._errors import clip, describe
from weir._sql.failures import Failure, classify, is_duplicate, may_mean_no_work, needs_repair
from weir._sql.kept import Kept
from weir._sql.optional import is_optional
from weir._sql.syntax import Syntax, target

# An awaitable block begins on a greenlet, which cannot see the error that its task is handling.
handled_by_task: ContextVar[BaseException | None] = ContextVar("weir_handled_by_task", default=None)


class Verdict(Enum):
    CLEAN = auto()  # it has caught no error that counts, and may have found nothing to do
    WORKED = auto()  # despite its errors
    DOUBTFUL = auto()  # an optional step may have failed, or every row
    FAILED = auto()


class _Error:
    """A caught error, and how the application has reacted to it."""

    def __init__(self, error: BaseException, table: str) -> None:
        self.error = error
        self.cause = _root_cause(error)
        self.table = table  # of the statement before it
        # Applications provoke some errors on purpose: to skip work that is done or locked, or to create a missing row.
        self.skips_work = is_duplicate(error) or classify(error) == Failure.CONFLICT
        self.is_expected = self.skips_work or may_mean_no_work(error)
        self.fails_row = False  # it was logged as an error, has undone a savepoint, or was recorded
        self.has_fallback = False
        self.savepoint: int | None = None  # the site of the outermost one that it has undone

    @property
    def is_harmless(self) -> bool:
        return self.has_fallback and (self.is_expected or not self.fails_row)

    def note_failed_row(self) -> None:
        self.fails_row = True
        self.is_expected = False
        self.skips_work = False

    def note_reaction(self, sql: str | bytes, is_write: bool) -> None:
        """Takes a statement of the `except` clause. Updating another table is no upsert, and may count the retries."""
        verb, table = target(sql)
        if is_write and (not self.is_expected or (verb == "UPDATE" and table != self.table)):
            self.note_failed_row()
        elif is_write or not self.fails_row:
            self.has_fallback = True


class _Tally:
    """Sums errors up, because each would keep the variables of its stack alive."""

    def __init__(self) -> None:
        self.worst: _Error | None = None
        self.errors = 0
        self.failed_rows = 0
        self.savepoints: set[int] = set()

    def add(self, error: _Error) -> None:
        if error.is_harmless:
            return
        self.worst = max(self.worst or error, error, key=_severity)
        if error.skips_work:
            return
        self.errors += 1
        self.failed_rows += error.fails_row
        if error.savepoint is not None:
            self.savepoints.add(error.savepoint)


class Caught:
    """Follows a block's statements and errors. If its last run has failed, the block `is_suspect`."""

    def __init__(self, is_suspect: bool) -> None:
        self.kept = Kept()
        self.savepoints = 0
        self.rollbacks = 0
        self.items = 0  # as the function of a poll has said
        self._is_suspect = is_suspect
        self._tally = _Tally()
        self._latest: _Error | None = None  # is not in the tally yet
        self._outer_error = sys.exc_info()[1] or handled_by_task.get()  # the block may itself be inside an `except`
        self._last_sql: str | bytes = ""  # is parsed only on demand
        self._writing: Callable[[str | bytes], object] = bool
        self._undone: int | None = None  # a savepoint whose error SQLAlchemy's greenlet could not see
        self._statements = 0
        self._first_error_at = sys.maxsize

    @property
    def error(self) -> BaseException | None:
        """The error that has most likely failed the block."""
        errors = [error for error in (self._tally.worst, self._latest) if error and not error.is_harmless]
        return max(errors, key=_severity).error if errors else None

    @property
    def is_expected(self) -> bool:
        return self._tally.worst is not None and self._tally.worst.is_expected

    @property
    def count(self) -> int:
        return self._tally.errors

    @property
    def reach(self) -> int:
        """The most statements with which another run would not get as far as this failed one."""
        return min(self._first_error_at, self._statements - 1)

    def is_empty_poll(self, reach: int) -> bool:
        """Such a block ends with its search for work, which is a read, or a single UPDATE with RETURNING."""
        ends_with_search = self._statements == 1 or not self._writing(self._last_sql)
        return not self.items and self._statements <= reach and ends_with_search

    def conclude(self) -> Verdict:
        """Follows the commit. A block that was not suspect has no known writes, so its next run has to clear it."""
        self._finish_latest()
        worst = self._tally.worst
        if not worst or (worst.skips_work and self.kept.has_writes):
            return Verdict.CLEAN
        if needs_repair(worst.error):
            return Verdict.FAILED
        if self._has_good_row():
            return Verdict.WORKED
        return Verdict.FAILED if worst.fails_row and not self.kept.has_writes else Verdict.DOUBTFUL

    def note_error(self, error: BaseException | None) -> None:
        """Takes an error that has failed a statement, or has made the application roll back."""
        if noted := self._note(error):
            noted.fails_row = True

    def note_logged(self, error: BaseException | None, level: int) -> None:
        noted = self._note(error)
        if noted and level >= logging.ERROR and classify(noted.error) != Failure.DISCONNECTED:  # as a replica may be
            noted.note_failed_row()

    def note_statement(self, sql: str | bytes, syntax: Syntax, cursor: object) -> None:
        start = (sql[:9] if isinstance(sql, str) else sql[:9].decode("latin-1")).upper()
        self.kept.end_write()
        if start.startswith("ROLLBACK"):
            self.rollbacks += 1
            self._note_rollback(self.kept.roll_back(sql))
        elif start == "SAVEPOINT":
            self.savepoints += 1
            if self._is_suspect:
                self.kept.set_savepoint(sql)
        elif not start.startswith("RELEASE"):
            handled = sys.exc_info()[1]
            if handled or self._is_suspect:
                self._note_query(sql, bool(syntax.writing(sql)), cursor, handled)
            self._last_sql = sql
            self._writing = syntax.writing
        self._statements += 1

    def explain(self, event: str) -> str:
        """Adds the error that has led to an event."""
        return f"{event} after {clip(describe(self.error), 200)}" if self.error else event

    def _has_good_row(self) -> bool:
        tally = self._tally
        if tally.savepoints:  # which is exact, unlike a count
            return self.kept.has_any(tally.savepoints)
        # A poll may count the items of a batch that a single error has failed as a whole.
        return max(self.kept.most_rows(), self.items if tally.failed_rows > 1 else 0) > tally.errors

    def _note_rollback(self, site: int | None) -> None:
        handled = sys.exc_info()[1]
        self._undone = site
        self.note_error(handled)
        if handled:
            self._undone = None

    def _note_query(self, sql: str | bytes, is_write: bool, cursor: object, handled: BaseException | None) -> None:
        noted = self._note(handled)
        if noted:
            noted.note_reaction(sql, is_write)
        self._undone = None
        if is_write and self._is_suspect and (not noted or noted.is_expected):
            self.kept.begin_write(sql, cursor, follows_error=self.error is not None)

    def _note(self, error: BaseException | None) -> _Error | None:
        if error is None or error is self._outer_error or is_optional(error):
            return None
        if not self._latest or self._latest.cause is not _root_cause(error):
            self._finish_latest()
            self._latest = _Error(error, target(self._last_sql)[1])
            self._first_error_at = min(self._first_error_at, self._statements)
        if self._undone is not None:
            self._latest.savepoint = self._undone
        return self._latest

    def _finish_latest(self) -> None:
        if self._latest:
            self._tally.add(self._latest)
        self._latest = None


def _severity(error: _Error) -> tuple[bool, ...]:
    return needs_repair(error.error), not error.is_expected, not error.skips_work, error.fails_row


def _root_cause(error: BaseException) -> BaseException:
    """Django wraps the error of a driver once, and SQLAlchemy up to twice."""
    for _ in range(2):
        error = error.__cause__ or error
    return error
