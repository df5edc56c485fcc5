"""A SQLAlchemy session that behaves as on an engine, except that each of its transactions is fenced."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from weir._sql.block import Block
from weir._sql.guard import guard_of
from weir._sql.sites import call_site, describe_site
from weir._sql.uncommitted import WorkDiscarded, has_changed_rows, has_unflushed_changes


class OrdinarySession:
    def __init__(self, block: Block) -> None:
        self._block = block
        self._has_writes = False  # in the latest transaction

    @contextmanager
    def running(self, session: Any) -> Iterator[None]:
        """A session passes its commits to the driver only if it has begun SQLAlchemy's transaction itself."""
        block = self._block
        driver = session.bind.connection.dbapi_connection
        session.bind.get_transaction().commit()  # sends nothing, while the block is atomic
        block.is_atomic = False
        yield
        has_work = (self._has_writes and not block.is_between_transactions) or has_unflushed_changes(session)
        session.close()
        driver.rollback()  # the application may have used the connection between the transactions of the session
        if has_work:
            work = f"its changes at {describe_site(call_site())}"
            block.caught.note_error(block.caught.error or WorkDiscarded(work), set())

    def prepare(self) -> None:
        """Begins as late as possible, so that the time between two transactions does not count as idle."""
        if self._block.is_between_transactions and (guard := guard_of(self._block.link.connection)):
            self._has_writes = False
            guard.resume()

    def note_result(self, sql: str, cursor: Any) -> None:
        self._has_writes = self._has_writes or has_changed_rows(sql, cursor)
