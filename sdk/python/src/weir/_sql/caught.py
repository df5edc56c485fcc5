"""Decides whether a block that commits has only caught errors, instead of working."""

import logging
import sys
from collections.abc import Callable

from weir._errors import clip, describe
from weir._sql.failures import Failure, classify, may_mean_no_work, needs_repair
from weir._sql.syntax import Syntax, target


class Caught:
    """The first error of a block that no work has followed.

    A write is work unless it only records the failure, as a counter of retries does. Such a write runs in the `except`
    clause, or after a failed savepoint that no other has followed.
    """

    def __init__(self) -> None:
        self.error: BaseException | None = None
        # Applications provoke some errors on purpose, such as a duplicate key to skip work that is already done.
        self.is_expected = False
        self._outer_error = sys.exc_info()[1]  # the block may itself be inside an `except`
        self._last_sql: str | bytes = ""  # is parsed only on demand
        self._writing: Callable[[str | bytes], object] = bool
        self._failed_table = ""
        self._savepoint_failed = False

    def note_error(self, error: BaseException | None) -> None:
        if error is not None and self.error is None and error is not self._outer_error:
            self.error = error
            self.is_expected = may_mean_no_work(error) or classify(error) == Failure.CONFLICT
            self._failed_table = target(self._last_sql)[1]

    def note_logged(self, error: BaseException | None, level: int) -> bool:
        """Returns whether the block now has an error. One right after a write is probably that of an optional step."""
        if not self._writing(self._last_sql):
            self.note_error(error)
        if level >= logging.ERROR and self._is_handling():
            self.is_expected = False
        return self.error is not None

    def note_statement(self, sql: str | bytes, syntax: Syntax) -> None:
        start = (sql[:9] if isinstance(sql, str) else sql[:9].decode("latin-1")).upper()
        if start.startswith("RELEASE"):
            return
        if start.startswith("ROLLBACK"):
            self.note_error(sys.exc_info()[1])  # an exception leaves a savepoint
            self._savepoint_failed = self.error is not None
        elif start == "SAVEPOINT":
            self._savepoint_failed = self._savepoint_failed and self._is_handling()
        elif self.error and not needs_repair(self.error) and syntax.writing(sql):
            self._note_write(sql)
        elif self.error and self._is_fallback(self.error):
            self.error = None
        self._last_sql = sql
        self._writing = syntax.writing

    def explain(self, event: str) -> str:
        """Adds the error that has led to an event."""
        return f"{event} after {clip(describe(self.error), 200)}" if self.error else event

    def _note_write(self, sql: str | bytes) -> None:
        verb, table = target(sql)
        if self._is_handling() and verb == "UPDATE" and table != self._failed_table:  # otherwise it is an upsert
            self.is_expected = False
        if self.is_expected or not (self._is_handling() or self._savepoint_failed):
            self.error = None
            self._savepoint_failed = False

    def _is_fallback(self, error: BaseException) -> bool:
        """Reports whether a read stands in for one at another database, such as a replica, that is unreachable."""
        return self._is_handling() and not self._savepoint_failed and classify(error) == Failure.DISCONNECTED

    def _is_handling(self) -> bool:
        error = sys.exc_info()[1]
        return error is not None and error is not self._outer_error
