"""Saves round trips with the drivers that are built on libpq."""

import sys
from collections.abc import Generator
from typing import Any

from weir._sql.dialects import PostgreSQL
from weir._sql.sockets import input_check

# libpq's status of a session that runs no statement: outside a transaction, and inside one that has not failed.
PQTRANS_IDLE, PQTRANS_INTRANS = 0, 2
# Its statuses of a command and a query that have succeeded.
PGRES_OK = (1, 2)


class LibpqLink(PostgreSQL):
    """psycopg2 always sends its own BEGIN, except with autocommit, where it refuses named cursors and large objects."""

    def hold(self, idle: float) -> bool:
        self._has_input = input_check(self.connection.fileno)
        return super().hold(idle)

    def _verify(self) -> bool:
        """Queries the server only if in doubt. The guard refuses the statements that would replace the transaction.

        Unread input usually means that the server has ended the session. The query then fails with an error that
        allows a retry, whereas a failed COMMIT would have an unknown outcome.
        """
        if self._can_commit() and not self._has_input():
            return True
        return self.connection.info.transaction_status != PQTRANS_IDLE and bool(self.query("SELECT 1"))

    def _can_commit(self) -> bool:
        return bool(self.connection.info.transaction_status == PQTRANS_INTRANS)


class PsycopgLink(LibpqLink):
    _is_sent = False  # the hold, whose response is still unread

    def _can_commit(self) -> bool:
        """In a pipeline, the status is that of the last synchronization."""
        return self.connection.pgconn.transaction_status == PQTRANS_INTRANS and not self.connection._pipeline

    def send_hold(self, idle: float) -> None:
        with self.connection.lock:
            self._send_hold(self._hold_text(idle))

    def _begin_with(self, text: str) -> int:
        with self.connection.lock:
            return int(self.connection.wait(self._beginning(text)).ntuples)

    def commit(self) -> None:
        """The driver sends its COMMIT in the extended protocol, which takes both sides longer."""
        connection = self.connection
        if connection._num_transactions or connection._pipeline:  # the driver refuses, or synchronizes
            connection.commit()
            return
        with connection.lock:
            connection.pgconn.send_query(b"COMMIT")
            connection.wait(self._response())

    def _send_hold(self, text: str) -> None:
        """Sends the driver's own BEGIN, which has the connection's isolation settings, in one message with the text."""
        pgconn = self.connection.pgconn
        query = text.encode("ascii")
        if pgconn.transaction_status == PQTRANS_IDLE:  # a pool's listener may have begun the transaction
            query = self.connection._get_tx_start_command() + b"; " + query
        pgconn.send_query(query)
        self._is_sent = True

    def _beginning(self, text: str) -> Generator[Any, Any, Any]:
        if not self._is_sent:
            self._send_hold(text)
        self._is_sent = False
        return self._response()

    def _response(self) -> Generator[Any, Any, Any]:
        psycopg = sys.modules["psycopg"]
        last = (yield from psycopg.generators.execute(self.connection.pgconn))[-1]
        if last.status not in PGRES_OK:  # the server runs no statement after one that has failed
            raise psycopg.errors.error_from_result(last, encoding=self.connection.info.encoding)
        return last
