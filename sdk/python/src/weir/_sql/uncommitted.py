"""One SQLAlchemy session's writes since its last commit or rollback, and the errors that have followed them."""

import dis
import sys
from functools import lru_cache
from types import CodeType
from typing import Any

from weir._sql.caught import Caught
from weir._sql.optional import is_optional
from weir._sql.paths import own_entries
from weir._sql.sites import call_site, describe_site
from weir._sql.syntax import POSTGRES, target


class Uncommitted:
    def __init__(self, session: Any, caught: Caught) -> None:
        self.is_behind_checkpoint = False  # another session has begun or committed, so a rewind would not reach them
        self.is_closed_by_error = False
        self.has_changed_rows = False
        self._savepoint = session.get_nested_transaction()  # around the first write
        self._caught = caught
        self._site = call_site()
        self._earlier_errors: tuple[object, ...] = ()

    @property
    def caught_error(self) -> BaseException | None:
        """The latest error that the block has seen since these writes."""
        error = self._caught.latest_error
        return error if self._is_new(error) else None

    def dismiss_errors(self) -> None:
        """Follows a write or the rollback of a savepoint, with which the application has moved on from its errors."""
        self._earlier_errors = (sys.exc_info()[1], self._caught.latest_error, self._caught.outer_error)

    def is_inside(self, savepoint: Any) -> bool:
        enclosing = self._savepoint
        while enclosing is not None and enclosing is not savepoint:
            enclosing = enclosing.parent
        return enclosing is not None

    def note_closing(self) -> None:
        """Must be called on the application's stack, which an AsyncSession leaves before it closes."""
        self.is_closed_by_error |= self._is_new(sys.exc_info()[1])

    def _is_new(self, error: BaseException | None) -> bool:
        is_error = error is not None and not isinstance(error, GeneratorExit) and not is_optional(error)
        return is_error and all(error is not earlier for earlier in self._earlier_errors)

    def __str__(self) -> str:
        return f"its writes from {describe_site(self._site)}"


def is_write(sql: str) -> bool:
    return bool(POSTGRES[False].writing(sql))  # the dialects agree on the first word


def has_changed_rows(sql: str, cursor: Any) -> bool:
    """SQLite counts the rows of a RETURNING clause only as they are read."""
    if not target(sql)[0]:
        return is_write(sql)
    sqlite = sys.modules.get("sqlite3")
    return cursor.rowcount != 0 or bool(sqlite and isinstance(cursor, sqlite.Cursor) and cursor.description)


def has_unflushed_changes(session: Any) -> bool:
    return bool(session.new or session.deleted) or any(map(session.is_modified, session.dirty))


def has_skipped_commit(error: BaseException) -> bool:
    """The function that has caught the error has skipped only the lines up to its current one."""
    for entry in own_entries(error):
        frame = entry.tb_frame
        resumed_at = frame.f_lineno if entry is error.__traceback__ else sys.maxsize
        if any((entry.tb_lineno, entry.tb_lasti) < commit < (resumed_at, 0) for commit in _commits(frame.f_code)):
            return True
    return False


@lru_cache(maxsize=256)
def _commits(code: CodeType) -> list[tuple[int, int]]:
    """Returns the line and offset of each call. With an option such as `commit=False`, the caller decides instead."""
    parameters = code.co_varnames[:code.co_argcount + code.co_kwonlyargcount]
    if "commit" not in code.co_names or any("commit" in name for name in parameters):
        return []
    offsets = [op.offset for op in dis.get_instructions(code) if op.opcode in dis.hasname and op.argval == "commit"]
    return [(line, at) for start, end, line in code.co_lines() for at in offsets if line and start <= at < end]
