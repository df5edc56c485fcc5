"""Decides whether a block that commits has worked, found nothing to do, or only caught errors."""

import logging
import sys
from collections.abc import Callable, Hashable
from contextvars import ContextVar

from weir._errors import clip, describe
from weir._sql.failures import Failure, classify, may_mean_no_work, needs_repair
from weir._sql.sites import call_site
from weir._sql.syntax import Syntax, target

# The call site of a savepoint must reach beyond a driver in pure Python, and beyond tracing libraries.
_LEVELS = 12
# An awaitable block begins on a greenlet, which cannot see the error that its task is handling.
handled_by_task: ContextVar[BaseException | None] = ContextVar("weir_handled_by_task", default=None)


class _Trouble:
    """An error that no work has followed yet."""

    def __init__(self, error: BaseException, table: str) -> None:
        self.error = error
        self.table = table  # of the statement before it
        # Applications provoke some errors on purpose, such as a duplicate key to skip work that is already done.
        self.is_expected = may_mean_no_work(error) or classify(error) == Failure.CONFLICT
        # It was only logged, and after the last write. That step is probably optional, such as updating a cache.
        self.follows_work = False
        # Either means that a row has failed, and that the next writes probably record that.
        self.has_left_savepoint = False
        self.is_logged_as_error = False
        self.writes: set[int] = set()  # the hashes of the statements since the latest error


class Caught:
    """Follows a block's statements and errors; docs/shards/python.md has the rules by example.

    A write is work unless it only records a failure, as a counter of retries does. That holds in an `except` clause.
    After a failed row, it also holds until a new savepoint or a repeated statement shows that another row is handled.
    """

    def __init__(self) -> None:
        self.count = 0  # of the errors that are not expected
        self.has_good_row = False  # the savepoint that has failed has succeeded before
        self.savepoints = 0
        self.rollbacks = 0
        self.has_items = False  # as the function of a poll has said
        self._trouble: _Trouble | None = None
        self._outer_error = sys.exc_info()[1] or handled_by_task.get()  # the block may itself be inside an `except`
        self._last_error: BaseException | None = None
        self._last_sql: str | bytes = ""  # is parsed only on demand
        self._writing: Callable[[str | bytes], object] = bool
        self._work: set[int] = set()  # the hashes of the statements that have run without trouble
        self._released: set[Hashable] = set()  # the call sites of the savepoints that have succeeded
        self._statements = 0
        self._first_error_at = sys.maxsize
        self._last_error_at = -1
        self._is_bulk = False  # no statement came between the last two errors, so one may cover good and bad rows

    @property
    def error(self) -> BaseException | None:
        return self._trouble.error if self._trouble and not self._trouble.follows_work else None

    @property
    def is_expected(self) -> bool:
        return self._trouble is not None and self._trouble.is_expected

    @property
    def reach(self) -> int:
        """The most statements with which another run would not get as far as this failed one."""
        return min(self._first_error_at, self._statements - 1)

    def is_empty_poll(self, reach: int) -> bool:
        """Such a block ends with its search for work, which is a read, or a single UPDATE with RETURNING."""
        ends_with_search = self._statements == 1 or not self._writing(self._last_sql)
        return not self.has_items and self._statements <= reach and ends_with_search

    def note_error(self, error: BaseException | None) -> None:
        if trouble := self._note(error):
            trouble.follows_work = False

    def note_logged(self, error: BaseException | None, level: int) -> None:
        is_first = self._trouble is None
        if trouble := self._note(error):
            if is_first:
                trouble.follows_work = bool(self._writing(self._last_sql))
            if level >= logging.ERROR and classify(trouble.error) != Failure.DISCONNECTED:  # a replica may be optional
                trouble.is_expected = False
                trouble.is_logged_as_error = not self._is_bulk

    def note_statement(self, sql: str | bytes, syntax: Syntax) -> None:
        start = (sql[:9] if isinstance(sql, str) else sql[:9].decode("latin-1")).upper()
        handled = sys.exc_info()[1]
        if handled is self._outer_error:
            handled = None
        if start.startswith("ROLLBACK"):
            self.rollbacks += 1
            self.note_error(handled)
            if self._trouble:
                self._trouble.has_left_savepoint = True
                self.has_good_row |= call_site(_LEVELS) in self._released and not needs_repair(self._trouble.error)
        elif start == "SAVEPOINT":
            self.savepoints += 1
            if self._trouble and not handled:
                self._trouble.has_left_savepoint = False
                self._trouble.is_logged_as_error = False
        elif start.startswith("RELEASE"):
            if not self._trouble and not handled:
                self._released.add(call_site(_LEVELS))
        else:
            if self._trouble or handled:
                self._weigh(sql, bool(syntax.writing(sql)), handled)
            if not self._trouble:
                self._work.add(hash(sql))
            self._last_sql = sql
            self._writing = syntax.writing
        self._statements += 1

    def explain(self, event: str) -> str:
        """Adds the error that has led to an event."""
        return f"{event} after {clip(describe(self.error), 200)}" if self.error else event

    def _note(self, error: BaseException | None) -> _Trouble | None:
        if error is None or error is self._outer_error:
            return None
        cause = _root_cause(error)
        is_new = cause is not self._last_error
        if not self._trouble or (is_new and self._trouble.is_expected):
            self._trouble = _Trouble(error, target(self._last_sql)[1])
        if is_new:
            self.count += not may_mean_no_work(error)
            self._last_error = cause
            self._is_bulk = self._last_error_at == self._statements
            self._first_error_at = min(self._first_error_at, self._statements)
            self._last_error_at = self._statements
            self._trouble.writes.clear()
        return self._trouble

    def _weigh(self, sql: str | bytes, is_write: bool, handled: BaseException | None) -> None:
        if is_write:
            self.note_error(handled)
        trouble = self._trouble
        if not trouble or needs_repair(trouble.error):
            return
        row_has_failed = trouble.has_left_savepoint or trouble.is_logged_as_error
        if not is_write:
            is_work = bool(handled) and not row_has_failed and not trouble.writes  # a fallback, as for a replica
        elif handled:
            verb, table = target(sql)
            if verb == "UPDATE" and table != trouble.table:  # otherwise it may be an upsert
                trouble.is_expected = False
            is_work = trouble.is_expected
        else:
            is_repeated = hash(sql) in self._work or (hash(sql) in trouble.writes and not trouble.has_left_savepoint)
            is_work = trouble.is_expected or not row_has_failed or is_repeated
        if is_work:
            self._trouble = None
        elif is_write:
            trouble.follows_work = False
            trouble.writes.add(hash(sql))


def _root_cause(error: BaseException) -> BaseException:
    """Django wraps the error of a driver once, and SQLAlchemy up to twice."""
    for _ in range(2):
        error = error.__cause__ or error
    return error
