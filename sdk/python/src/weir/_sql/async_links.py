"""Sends the fence's own statements through the async drivers, from below `bridge.spawn`."""

import threading
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from weir._sql.bridge import wait
from weir._sql.dialects import PostgreSQL, attribute
from weir._sql.libpq_links import PsycopgLink


class _Autocommit:
    """Presents psycopg's `set_autocommit` as the attribute of its blocking connections."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection

    @property
    def enabled(self) -> bool:
        return bool(self._connection.autocommit)

    @enabled.setter
    def enabled(self, value: bool) -> None:
        wait(self._connection.set_autocommit(value))

    def close(self) -> None:
        wait(self._connection.close())


class AsyncPsycopgLink(PsycopgLink):
    def send_hold(self, idle: float) -> None:
        """Leaves that to `hold`, since taking the driver's lock twice would cost more than it saves."""

    def _begin_with(self, text: str) -> int:
        async def begin() -> int:
            async with self.connection.lock:
                return int((await self.connection.wait(self._beginning(text))).ntuples)

        return wait(begin())

    def _count(self, text: str) -> int:
        return int(wait(self.connection.execute(text)).rowcount)

    def _fetch(self, text: str) -> Any:
        cursor = wait(self.connection.execute(text))
        return wait(cursor.fetchall())

    def claiming(self) -> AbstractContextManager[None]:
        return attribute(_Autocommit(self.connection), "enabled", True)

    def transacting(self) -> AbstractContextManager[None]:
        return attribute(_Autocommit(self.connection), "enabled", False)

    def commit(self) -> None:
        wait(self.connection.commit())

    def rollback(self) -> None:
        try:
            wait(self.connection.rollback())
        except Exception:
            self._cancel_statement()
            raise

    def _cancel_statement(self) -> None:
        """Older versions of psycopg leave a cancelled task's statement running, with its session and its locks.

        The connection is discarded after a failed rollback, so a late request cannot cancel another statement.
        """
        def send() -> None:
            with suppress(Exception):
                request.cancel()

        if self.connection.info.transaction_status.name == "ACTIVE":
            request = self.connection.pgconn.get_cancel()
            threading.Thread(target=send, name="weir cancel", daemon=True).start()


class AsyncpgLink(PostgreSQL):
    """Begins with the driver's own `transaction`, so that the application's calls of that become savepoints.

    asyncpg does not tell whether a transaction has failed, so `is_intact` always queries the server.
    """

    options: Mapping[str, object] = {}
    _transaction: Any = None

    def _count(self, text: str) -> int:
        rows = wait(self.connection.execute(text)).rpartition(" ")[2]  # from a command tag such as "UPDATE 1"
        return int(rows) if rows.isdecimal() else -1

    def _fetch(self, text: str) -> Any:
        return wait(self.connection.fetch(text))

    def claiming(self) -> AbstractContextManager[None]:
        return nullcontext()

    def transacting(self) -> AbstractContextManager[None]:
        return nullcontext()

    def hold(self, idle: float) -> bool:
        self._transaction = self.connection.transaction(**self.options)
        wait(self._transaction.start())
        return super().hold(idle)

    def _begin_with(self, text: str) -> int:
        """The setting ends with the transaction, which tells `_verify` of a commit or rollback in between."""
        return self._count(text.replace("SELECT ", f"SELECT set_config('weir.token', '{self.shard.token}', true), ", 1))

    def _verify(self) -> bool:
        return self.query("SELECT current_setting('weir.token', true)") == [(str(self.shard.token),)]

    def commit(self) -> None:
        transaction, self._transaction = self._transaction, None  # it cannot roll back after a failed commit
        wait(transaction.commit())

    def rollback(self) -> None:
        if self._transaction:
            wait(self._transaction.rollback())
            self._transaction = None
