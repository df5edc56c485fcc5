"""The errors that a block has caught, and what its reactions say about them."""

import sys
from types import FrameType

from weir._sql.failures import Failure, classify, is_duplicate, may_mean_no_work, needs_repair
from weir._sql.paths import Path, has_returned_at, path_of
from weir._sql.syntax import target
from weir._sql.write_log import Moment, Site


class CaughtError:
    """A caught error, and how the application has reacted to it."""

    def __init__(self, error: BaseException, table: str, moment: Moment) -> None:
        self.moment = moment
        self.error = error
        self.cause = root_cause(error)
        self.table = table  # of the statement before it
        # Applications provoke some errors on purpose: to skip work that is done or locked, or to create a missing row.
        self.skips_work = is_duplicate(error) or classify(error) == Failure.CONFLICT
        self.is_expected = self.skips_work or may_mean_no_work(error)
        self.fails_row = False  # it was logged as an error, has undone a savepoint, or was recorded
        self.has_fallback = False
        self.undone: set[Site] = set()
        self.wrapper = error  # the exception that has reached the application
        self.handled_at: tuple[FrameType | None, int] = (None, 0)

    @property
    def is_harmless(self) -> bool:
        return self._has_retry_succeeded() or (self.has_fallback and (self.is_expected or not self.fails_row))

    def _has_retry_succeeded(self) -> bool:
        """A return from the failing line shows a further attempt. A later line may only mean that no row is left."""
        entry = self.wrapper.__traceback__
        if self.fails_row or not entry or not self.except_line:
            return False
        return has_returned_at(entry.tb_frame, entry.tb_lineno)

    @property
    def except_line(self) -> int:
        """Is 0 if the error has traveled on since it was last seen."""
        frame, line = self.handled_at
        return line if self.wrapper.__traceback__ and self.wrapper.__traceback__.tb_frame is frame else 0

    def note_sighting(self, wrapper: BaseException) -> None:
        self.wrapper = wrapper
        if wrapper is sys.exc_info()[1] and wrapper.__traceback__:
            frame = wrapper.__traceback__.tb_frame
            self.handled_at = (frame, frame.f_lineno or 0)

    def note_failed_row(self) -> None:
        self.fails_row = True
        self.is_expected = False

    def note_reaction(self, sql: str | bytes, is_write: bool) -> None:
        """Takes a statement of the `except` clause. Updating another table is no upsert, and may count the retries."""
        verb, table = target(sql)
        if is_write and (not self.is_expected or (verb == "UPDATE" and table != self.table)):
            self.note_failed_row()
        elif is_write or not self.fails_row:
            self.has_fallback = True


class Tally:
    """Sums errors up, because each would keep the variables of its stack alive."""

    def __init__(self) -> None:
        self.worst: CaughtError | None = None
        self.errors = 0
        self.span: tuple[Moment, Moment] | None = None  # from the first error to the last
        self.undone: set[Site] = set()
        self.origins: set[tuple[Path, int]] = set()  # each with a line of its `except` clause
        self.steps: set[Path] = set()  # the same errors, with all their callers

    def add(self, error: CaughtError) -> None:
        if error.is_harmless:
            return
        if self.worst and self.worst.is_harmless:  # a retry has succeeded since, which excuses no other error
            self.worst = None
        self.worst = max(self.worst or error, error, key=severity)
        if error.skips_work and error.is_expected:
            return
        self.errors += 1
        self.span = (self.span[0] if self.span else error.moment, error.moment)
        self.undone |= error.undone
        self.steps.add(error.moment.path)
        self.origins.add((path_of(error.wrapper), error.except_line))


def severity(error: CaughtError) -> tuple[bool, ...]:
    return needs_repair(error.error), not error.skips_work, not error.is_expected, error.fails_row


def root_cause(error: BaseException) -> BaseException:
    """Django wraps the error of a driver once, and SQLAlchemy up to twice."""
    for _ in range(2):
        error = error.__cause__ or error
    return error
