"""Transactions that only the current owner of a shard can commit, with psycopg 2 or 3, PyMySQL or sqlite3.

They use the same fence as the Go package shardsql, so workers of both languages can share a group.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from typing import Any

from weir._shard import Shard, ownership_of
from weir._sql.cursor import Cursor
from weir._sql.failures import CommitUnknown, RolledBack
from weir._sql.fenced import Fence, Loan
from weir._sql.polling import Waker
from weir._sql.positions import Position

__all__ = ["CommitUnknown", "Cursor", "Database", "Position", "RolledBack", "Waker"]


class Database(Fence[Any]):
    """Runs fenced transactions on connections from `connect`, and gives your code a cursor.

    It keeps up to `max_connections` open for all shards, so a SQLite connection needs `check_same_thread=False`. They
    run no statement outside a block. The server ends a transaction that sends no statement for `idle_timeout` seconds:
    by default the lease plus 1. On MySQL, `parallel` lets the transactions of one shard run at the same time.
    The confirmations of `failsafe` have a further connection, so that busy handlers cannot delay them.
    """

    def __init__(
        self, connect: Callable[[], Any], max_connections: int = 8, idle_timeout: float | None = None,
        parallel: bool = False,
    ) -> None:
        super().__init__(idle_timeout, parallel)
        self._connect = connect
        self._room = threading.Semaphore(max_connections)
        self._idle: list[Any] = []
        self._idle_to_confirm: list[Any] = []

    def close(self) -> None:
        """Closes the connections that are not in use."""
        for idle in (self._idle, self._idle_to_confirm):
            with suppress(IndexError):
                while True:
                    _discard(idle.pop())

    @contextmanager
    def _borrow(self, shard: Shard) -> Iterator[Loan[Any]]:
        while not self._room.acquire(timeout=0.1):
            ownership_of(shard).check()
        try:
            with self._lend(self._idle) as loan:
                yield loan
        finally:
            self._room.release()

    def _borrow_to_confirm(self, shard: Shard) -> AbstractContextManager[Loan[Any]]:
        return self._lend(self._idle_to_confirm)

    @contextmanager
    def _lend(self, idle: list[Any]) -> Iterator[Loan[Any]]:
        try:
            connection = idle.pop()
        except IndexError:
            connection = self._connect()
        loan = Loan(connection, lambda _: closing(connection.cursor()))
        try:
            yield loan
        finally:
            if loan.broken:
                _discard(connection)
                self.close()  # after a failover the others are broken too, and each would cost a retry and its pause
            else:
                idle.append(connection)


def _discard(connection: Any) -> None:
    with suppress(Exception):
        connection.close()
