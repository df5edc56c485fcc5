"""The fenced transactions of `weir.sql`, on an engine of SQLAlchemy 1.4 or 2."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from sqlalchemy.engine import Connection, Engine
from sqlalchemy.orm import Session

from weir._shard import Shard
from weir._sql.fenced import Fence, Loan

__all__ = ["Database"]


class Database(Fence[Connection]):
    """Runs fenced transactions on an engine with one of the drivers of `weir.sql`, and gives your code a Connection."""

    def __init__(self, engine: Engine, idle_timeout: float | None = None) -> None:
        super().__init__(idle_timeout)
        self._engine = engine

    @contextmanager
    def session(self, shard: Shard, **options: Any) -> Iterator[Session]:
        """Is `transaction` for the ORM. The session is flushed at the end, and its own `commit` only flushes too."""
        with self.transaction(shard) as connection, Session(bind=connection, **options) as session:
            yield session
            session.commit()

    @contextmanager
    def _borrow(self, shard: Shard) -> Iterator[Loan[Connection]]:
        with self._engine.connect() as connection:
            pooled: Any = connection.connection
            loan = Loan(pooled.dbapi_connection, lambda: _joined(connection))
            try:
                yield loan
            finally:
                if loan.broken:
                    connection.invalidate()


@contextmanager
def _joined(connection: Connection) -> Iterator[Connection]:
    """Tells SQLAlchemy of the transaction, which then commits no statement by itself. The fence ends it first."""
    transaction = connection.begin()
    try:
        yield connection
    finally:
        with suppress(Exception):  # the outcome is settled, and SQLAlchemy discards a connection that has failed
            transaction.rollback()
