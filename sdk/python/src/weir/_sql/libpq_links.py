"""Saves round trips with the drivers that are built on libpq."""

import sys
from collections.abc import Generator
from typing import Any

from weir._sql.dialects import PostgreSQL
from weir._sql.sockets import has_input

# libpq's status of a session that runs no statement: outside a transaction, and inside one that has not failed.
PQTRANS_IDLE, PQTRANS_INTRANS = 0, 2
# Its status of a query that has succeeded.
PGRES_TUPLES_OK = 2


class LibpqLink(PostgreSQL):
    """psycopg2 always sends its own BEGIN, except with autocommit, where it refuses named cursors and large objects."""

    def _verify(self) -> bool:
        """Queries the server only if in doubt. The guard refuses the statements that would replace the transaction.

        Unread input usually means that the server has ended the session. The query then fails with an error that
        allows a retry, whereas a failed COMMIT would have an unknown outcome.
        """
        if self._can_commit() and not has_input(self.connection.fileno):
            return True
        return self.connection.info.transaction_status != PQTRANS_IDLE and bool(self.query("SELECT 1"))

    def _can_commit(self) -> bool:
        return bool(self.connection.info.transaction_status == PQTRANS_INTRANS)


class PsycopgLink(LibpqLink):
    _is_sent = False  # the hold, whose response is still unread

    def _can_commit(self) -> bool:
        """In a pipeline, the status is that of the last synchronization."""
        pgconn = self.connection.pgconn
        return pgconn.transaction_status == PQTRANS_INTRANS and not pgconn.pipeline_status

    def send_hold(self, idle: float) -> None:
        with self.connection.lock:
            self._send(self._hold_text(idle))

    def _begin_with(self, text: str) -> int:
        with self.connection.lock:
            return int(self.connection.wait(self._beginning(text)))

    def _send(self, text: str) -> None:
        """Sends the driver's own BEGIN, which has the connection's isolation settings, in one message with the text."""
        pgconn = self.connection.pgconn
        query = text.encode("ascii")
        if pgconn.transaction_status == PQTRANS_IDLE:  # a pool's listener may have begun the transaction
            query = self.connection._get_tx_start_command() + b"; " + query
        pgconn.send_query(query)
        self._is_sent = True

    def _beginning(self, text: str) -> Generator[Any, Any, int]:
        psycopg = sys.modules["psycopg"]
        if not self._is_sent:
            self._send(text)
        self._is_sent = False
        last = (yield from psycopg.generators.execute(self.connection.pgconn))[-1]
        if last.status != PGRES_TUPLES_OK:  # the server runs no statement after one that has failed
            raise psycopg.errors.error_from_result(last, encoding=self.connection.info.encoding)
        return int(last.ntuples)
