"""Follows which SQLAlchemy sessions have uncommitted writes. All sessions of a block share one transaction."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from weir._sql.block import Block
from weir._sql.failures import RolledBack
from weir._sql.syntax import POSTGRES
from weir._sql.uncommitted import Fate, Uncommitted, has_skipped_commit


class SessionWrites:
    def __init__(self, connection: Any, block: Block, rewind: Callable[[], None]) -> None:
        self._connection = connection
        self._block = block
        self._rewind = rewind
        self._followed: set[Any] = set()
        self._uncommitted: dict[Any, Uncommitted] = {}  # by session
        self._writers: set[Any] = set()  # since the last checkpoint; None stands for the connection itself
        self._writing: Uncommitted | None = None
        self._interrupted: set[Any] = set()  # an error has skipped their commit
        self._rolling_back: set[Any] = set()  # the application may log their errors only after recording them

    def follow(self, session: Any) -> None:
        """If a session has begun inside a savepoint, SQLAlchemy itself rolls back when it closes."""
        if not self._connection.in_nested_transaction():
            self._followed.add(session)

    @contextmanager
    def committing(self, session: Any) -> Iterator[None]:
        """Commits the session of `Database.session` at the end, unless it has the half-done work of a failed row."""
        def note_error(error: BaseException) -> None:
            if has_skipped_commit(error) and self._has_work(session):
                self._interrupted.add(session)

        self._block.caught.on_error = note_error
        yield
        if session in self._interrupted - self._rolling_back and self._has_work(session):
            self._refuse(self._block.caught.explain("has skipped its commit()"), "call rollback() after such an error")
            self._block.check()
        self._block.is_ending = True
        session.commit()

    def note_statement(self, sql: str) -> None:
        self._writing = None
        if self._block.is_ending or not self._followed:
            return
        if not POSTGRES[False].writing(sql):  # the dialects agree on the first word
            return
        session = _writing_session()
        self._writers.add(session)
        if session in self._followed:
            if session not in self._uncommitted:
                self._uncommitted[session] = Uncommitted(session, self._block.caught)
            self._writing = self._uncommitted[session]

    def note_result(self) -> None:
        if self._writing:
            self._writing.pass_errors()

    def note_connection_commit(self) -> None:
        self._uncommitted.clear()

    def note_checkpoint(self) -> None:
        self._writers.clear()
        for writes in self._uncommitted.values():
            writes.is_behind_checkpoint = True

    def note_commit(self, session: Any) -> None:
        self._rolling_back.discard(session)
        writes = self._uncommitted.pop(session, None)
        if writes and not self._block.is_ending:
            writes.note_commit()

    def note_rollback(self, session: Any, savepoint: Any = None) -> None:
        if savepoint is None:
            self._rolling_back.add(session)
        writes = self._uncommitted.get(session)
        if not writes:
            return
        if savepoint is not None and not writes.is_inside(savepoint):
            writes.pass_errors()
            return
        del self._uncommitted[session]
        if savepoint is None and writes.is_behind_checkpoint:
            self._refuse(f"cannot undo {writes} after another session has begun", "use one session at a time")

    def note_closing(self, session: Any) -> None:
        if writes := self._uncommitted.get(session):
            writes.note_closing()

    def end(self, session: Any) -> None:
        self._followed.discard(session)
        self._interrupted.discard(session)
        writes = self._uncommitted.pop(session, None)
        if not writes:
            return
        fate = writes.fate()
        can_discard = self._writers == {session} and not writes.is_behind_checkpoint
        if fate == Fate.KEEP:
            writes.warn_of_keeping()
        elif fate == Fate.DISCARD and can_discard and not self._connection.in_nested_transaction():
            self._rewind()
        else:
            self._refuse(f"has neither committed nor rolled back {writes}", "call commit() or rollback() on every path")

    def end_all(self) -> None:
        for session in list(self._uncommitted):
            self.end(session)

    def _has_work(self, session: Any) -> bool:
        return session in self._uncommitted or bool(session.new or session.dirty or session.deleted)

    def _refuse(self, problem: str, remedy: str) -> None:
        """Raises nothing yet, because the application may be about to raise a better error."""
        self._block.spoil(RolledBack("SHARD_TX_ROLLED_BACK", f"a session {problem}, so nothing is committed; {remedy}"))


def _writing_session() -> Any:
    """Returns the session that is sending the current statement, if any. No event of SQLAlchemy names it."""
    frame: FrameType | None = sys._getframe(1)
    while frame:
        if frame.f_globals.get("__name__") == "sqlalchemy.orm.session":
            caller = frame.f_locals.get("self")
            return getattr(caller, "session", caller)  # a SessionTransaction has one
        frame = frame.f_back
    return None
