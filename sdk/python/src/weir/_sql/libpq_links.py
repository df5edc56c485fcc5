"""Saves round trips with the drivers that are built on libpq."""

import sys
from collections.abc import Generator
from typing import Any

from weir._sql.dialects import PostgreSQL
from weir._sql.sockets import has_input

# libpq's status of a session that runs no statement: outside a transaction, and inside one that has not failed.
PQTRANS_IDLE, PQTRANS_INTRANS = 0, 2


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
    def _can_commit(self) -> bool:
        """In a pipeline, the status is that of the last synchronization."""
        pgconn = self.connection.pgconn
        return pgconn.transaction_status == PQTRANS_INTRANS and not pgconn.pipeline_status

    def _begin_with(self, text: str) -> int:
        with self.connection.lock:
            return int(self.connection.wait(self._beginning(text)))

    def _beginning(self, text: str) -> Generator[Any, Any, int]:
        """Sends the driver's own BEGIN, which has the connection's isolation settings, in one message with the text."""
        psycopg = sys.modules["psycopg"]
        pgconn = self.connection.pgconn
        query = text.encode("ascii")
        if pgconn.transaction_status == PQTRANS_IDLE:  # a pool's listener may have begun the transaction
            query = self.connection._get_tx_start_command() + b"; " + query
        pgconn.send_query(query)
        results = yield from psycopg.generators.execute(pgconn)
        for result in results:
            if result.status == psycopg.pq.ExecStatus.FATAL_ERROR:
                raise psycopg.errors.error_from_result(result, encoding=self.connection.info.encoding)
        return int(results[-1].ntuples)
