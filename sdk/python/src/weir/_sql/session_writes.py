"""Follows which SQLAlchemy sessions have uncommitted writes. All sessions of a block share one transaction."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from weir._sql.block import Block
from weir._sql.failures import WorkDiscarded
from weir._sql.session_policy import HOW_TO_CHOOSE, SessionPolicy, refuse
from weir._sql.sites import call_site, describe_site
from weir._sql.syntax import may_have_effects
from weir._sql.uncommitted import Uncommitted, has_changed_rows, has_skipped_commit, has_unflushed_changes, is_write


class SessionWrites:
    def __init__(self, connection: Any, block: Block, policy: SessionPolicy, rewind: Callable[[], None]) -> None:
        self._connection = connection
        self._block = block
        self._policy = policy
        self._rewind = rewind
        self._owner: Any = None  # the session of `Database.session`
        self._has_owner_committed = False
        self._followed: set[Any] = set()
        self._uncommitted: dict[Any, Uncommitted] = {}  # by session
        self._writers: set[Any] = set()  # since the last checkpoint; None stands for the connection itself
        self._writing: Uncommitted | None = None
        self._interrupted: set[Any] = set()  # an error has skipped their commit
        self._rolling_back: set[Any] = set()  # the application may log their errors only after recording them

    @property
    def has_open_session(self) -> bool:
        return bool(self._followed)

    def follow(self, session: Any) -> None:
        """If a session has begun inside a savepoint, SQLAlchemy itself rolls back when it closes."""
        if not self._connection.in_nested_transaction():
            self._followed.add(session)

    @contextmanager
    def owned_by(self, session: Any) -> Iterator[None]:
        """Commits the remaining work of `Database.session` at the end."""
        def note_error(error: BaseException) -> None:
            if has_skipped_commit(error) and self._has_work(session):
                self._interrupted.add(session)

        self._owner = session
        self._block.caught.on_error = note_error
        yield
        if not self._policy.is_chosen:
            self._review_owner()
        self._block.is_ending = True
        session.commit()

    def note_statement(self, sql: str) -> None:
        self._writing = None
        if self._block.is_ending or not self._followed:
            return
        if not is_write(sql) and not (self._policy.discards and may_have_effects(sql)):
            return
        session = calling_session()
        self._writers.add(session)
        if session in self._followed:
            if session not in self._uncommitted:
                self._uncommitted[session] = Uncommitted(session, self._block.caught)
            self._writing = self._uncommitted[session]

    def note_result(self, sql: str, cursor: Any) -> None:
        if self._writing:
            self._writing.dismiss_errors()
            self._writing.has_changed_rows |= has_changed_rows(sql, cursor)

    def note_connection_commit(self) -> None:
        self._uncommitted.clear()

    def note_checkpoint(self) -> None:
        self._writers.clear()
        for writes in self._uncommitted.values():
            writes.is_behind_checkpoint = True

    def note_commit(self, session: Any) -> None:
        self._rolling_back.discard(session)
        if self._uncommitted.pop(session, None) and session is self._owner:
            self._has_owner_committed = True

    def note_rollback(self, session: Any, savepoint: Any = None) -> None:
        if savepoint is None:
            self._rolling_back.add(session)
        writes = self._uncommitted.get(session)
        if not writes:
            return
        if savepoint is not None and not writes.is_inside(savepoint):
            writes.dismiss_errors()
            return
        del self._uncommitted[session]
        if savepoint is None and writes.is_behind_checkpoint:
            self._refuse_to_undo(writes)

    def note_closing(self, session: Any) -> None:
        if writes := self._uncommitted.get(session):
            writes.note_closing()

    def end(self, session: Any) -> None:
        self._followed.discard(session)
        self._interrupted.discard(session)
        writes = self._uncommitted.pop(session, None)
        if not writes:
            return
        if self._policy.discards or writes.is_closed_by_error:
            self._discard(session, writes)
        elif writes.has_changed_rows and not self._policy.is_chosen:
            problem = f"has neither committed nor rolled back {writes}"
            if (error := writes.caught_error) and has_skipped_commit(error):
                refuse(self._block, problem, HOW_TO_CHOOSE)
            else:
                self._policy.doubt(self._block, problem)

    def end_all(self) -> None:
        for session in list(self._uncommitted):
            self.end(session)

    def _review_owner(self) -> None:
        """Its remaining work is usually meant to be committed, so only signs to the contrary need a choice."""
        has_work = self._has_work(self._owner)
        if has_work and self._owner in self._interrupted - self._rolling_back:
            refuse(self._block, self._block.caught.explain("has skipped its commit()"), HOW_TO_CHOOSE)
        elif has_work or self._has_owner_committed:
            site = call_site()
            if self._policy.is_inconsistent(site, commits_itself=not has_work):
                problem = f"at {describe_site(site)} leaves its writes uncommitted on some paths"
                self._policy.doubt(self._block, problem, are_stored=not has_work)
        self._block.check()

    def _discard(self, session: Any, writes: Uncommitted) -> None:
        if self._writers != {session} or writes.is_behind_checkpoint or self._connection.in_nested_transaction():
            self._refuse_to_undo(writes)
            return
        error = writes.caught_error
        self._rewind()
        if writes.has_changed_rows and not writes.is_closed_by_error:
            self._block.caught.note_error(error or WorkDiscarded(str(writes)), set())

    def _refuse_to_undo(self, writes: Uncommitted) -> None:
        remedy = "use one session at a time, and end it before the connection is used for anything else"
        refuse(self._block, f"cannot undo {writes}, because other work has begun since", remedy)

    def _has_work(self, session: Any) -> bool:
        writes = self._uncommitted.get(session)
        return bool(writes and writes.has_changed_rows) or has_unflushed_changes(session)


def calling_session() -> Any:
    """Returns the session that is using the connection right now, if any. No event of SQLAlchemy names it."""
    frame: FrameType | None = sys._getframe(1)
    while frame:
        if frame.f_globals.get("__name__") == "sqlalchemy.orm.session":
            caller = frame.f_locals.get("self")
            return getattr(caller, "session", caller)  # a SessionTransaction has one
        frame = frame.f_back
    return None
