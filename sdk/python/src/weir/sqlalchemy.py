"""The fenced transactions of `weir.sql`, on an engine of SQLAlchemy 1.4 or 2."""

import math
from collections.abc import Iterator
from contextlib import (
    AbstractAsyncContextManager, AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress,
)
from functools import partial
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from sqlalchemy.engine import Connection, Engine
from sqlalchemy.exc import StatementError
from sqlalchemy.orm import Session
from sqlalchemy.pool import QueuePool
from sqlalchemy.util import greenlet_spawn

from weir._errors import WeirError
from weir._shard import Shard
from weir._sql.async_drivers import async_guard_for
from weir._sql.async_fenced import AsyncFence
from weir._sql.block import Block
from weir._sql.fenced import Fence
from weir._sql.loan import Loan
from weir._sql.orm import Binding, listen_to, roll_back_on_async_exit
from weir._sql.reconnecting import Reconnecting
from weir._sql.share import Share
from weir._sql.subclass import replace
from weir._sql.turns import Turns
from weir._sql.waits import TaskWaits

if TYPE_CHECKING:  # the module needs greenlet, which a blocking engine does not
    from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession

__all__ = ["AsyncDatabase", "Database"]

# By pool, because an application may create a Database for each shard.
_shares_of_jobs: WeakKeyDictionary[object, Share] = WeakKeyDictionary()


class Database(Fence[Connection]):
    """Runs fenced transactions on an engine with one of the drivers of `weir.sql`, and gives your code a Connection.

    A session must commit or roll back what it writes, or else its block raises `RolledBack`. With
    `explicit_commits=False`, every block is one transaction, and also commits what its sessions have left uncommitted.
    """

    def __init__(
        self, engine: Engine, idle_timeout: float | None = None, parallel: bool = False,
        *, explicit_commits: bool = True, xa: bool = False,
    ) -> None:
        if not isinstance(explicit_commits, bool):
            raise TypeError(f"explicit_commits must be True or False, not {explicit_commits!r}; leave it out for True")
        super().__init__(engine, idle_timeout, parallel, xa)
        if engine.dialect.is_async and not isinstance(self._waits, TaskWaits):
            raise TypeError("this engine has an async driver; use weir.sqlalchemy.AsyncDatabase")
        listen_to(engine)
        self._explicit_commits = explicit_commits
        self._engine = engine
        self._turns = Turns(_capacity(engine.pool), self._waits)

    @contextmanager
    def session(self, shard: Shard, read_only: bool = False, **options: Any) -> Iterator[Session]:
        """Opens an ordinary session, each of whose transactions is fenced. End its work with `commit` or `rollback`.

        With `explicit_commits=False`, it is `transaction` for the ORM, and is flushed at the end. Its own `commit` then
        only flushes, and `rollback` undoes the work since then. Listeners of `after_commit` wait for the real one.
        """
        blocks: AbstractContextManager[Any] = nullcontext(partial(self.transaction, shard, read_only))
        if self._explicit_commits:
            blocks = self._series(shard, read_only)
        with blocks as open_block, ExitStack() as after_listeners, ExitStack() as block:
            connection = block.enter_context(open_block())
            if binds := options.get("binds"):
                options["binds"] = {key: connection if self._is_engine(bind) else bind for key, bind in binds.items()}
            handle = self._new_session(connection, options)
            session = after_listeners.enter_context(getattr(handle, "sync_session", handle))
            block.enter_context(Binding.of(session.bind).owned_by(session))
            with Reconnecting(session, block, open_block).installed() if self._explicit_commits else nullcontext():
                yield handle
                Binding.of(session.bind).finish(session)

    def _is_engine(self, bind: object) -> bool:
        return getattr(bind, "sync_engine", bind) is self._engine

    def _new_session(self, connection: Any, options: dict[str, Any]) -> Any:
        return Session(bind=connection, **options)

    def _driver_of(self, pooled: Any) -> Any:
        return pooled.dbapi_connection

    @contextmanager
    def _joined(self, connection: Connection, block: Block) -> Iterator[Any]:
        with Binding(connection, block, self._explicit_commits).joined():
            yield connection

    def _jobs(self) -> tuple[Share, float]:
        return _shares_of_jobs.setdefault(self._engine.pool, Share()), _capacity(self._engine.pool)

    @contextmanager
    def _borrow(self, shard: Shard) -> Iterator[Loan[Connection]]:
        with self._turns.take(shard), self._lend(shard) as loan:
            yield loan

    def _borrow_to_confirm(self, shard: Shard) -> AbstractContextManager[Loan[Connection]]:
        return self._lend(shard)

    @contextmanager
    def _lend(self, shard: Shard) -> Iterator[Loan[Connection]]:
        connection = self._waits.connect(shard, self._engine.connect, in_place=not _may_block(self._engine))
        loan = Loan(None, lambda block: self._joined(connection, block), shared=True, broken=True)
        try:
            loan.connection = self._driver_of(connection.connection)
            loan.broken = False
            yield loan
        except StatementError as error:
            if isinstance(error.orig, WeirError):
                raise error.orig from None
            raise
        finally:
            if loan.was_interrupted:
                _expire_connections(self._engine.pool)
            # The outcome is settled, and SQLAlchemy discards a connection that has failed.
            with suppress(Exception), connection:
                if loan.broken:
                    self._discard(connection, loan.connection)

    def _discard(self, connection: Connection, driver: Any) -> None:
        connection.invalidate()


def _capacity(pool: Any) -> float:
    if isinstance(pool, QueuePool) and pool.size() > 0 and pool._max_overflow >= 0:
        return int(pool.size() + pool._max_overflow)
    return math.inf


def _expire_connections(pool: Any) -> None:
    """Each is replaced at its next checkout, as after a disconnect. `dispose` would forget those that are in use."""
    with suppress(AttributeError):
        pool._invalidate(None)


def _may_block(engine: Engine) -> bool:
    """Reports whether a checkout is likely to wait for a server, or for another user of the pool."""
    pool = engine.pool
    if engine.dialect.name == "sqlite":
        return False
    return not isinstance(pool, QueuePool) or bool(pool._pre_ping) or not pool.checkedin()


class AsyncDatabase(AsyncFence["AsyncConnection"]):
    """Is `Database` for an AsyncEngine with asyncpg or psycopg, and gives your code an AsyncConnection."""

    def __init__(
        self, engine: "AsyncEngine", idle_timeout: float | None = None, *, explicit_commits: bool = True,
    ) -> None:
        if not hasattr(engine, "sync_engine"):
            raise TypeError("this engine is not from create_async_engine; use weir.sqlalchemy.Database")
        self._database = _BridgedDatabase(engine, idle_timeout, explicit_commits)
        super().__init__(self._database, greenlet_spawn)

    def session(
        self, shard: Shard, read_only: bool = False, **options: Any,
    ) -> AbstractAsyncContextManager["AsyncSession"]:
        """Is `Database.session` with an AsyncSession."""
        return self._entered(self._database.session(shard, read_only, **options))


class _BridgedDatabase(Database):
    _waits = TaskWaits(greenlet_spawn)

    def __init__(self, engine: "AsyncEngine", idle_timeout: float | None, explicit_commits: bool) -> None:
        from sqlalchemy.ext import asyncio as extension

        super().__init__(engine.sync_engine, idle_timeout, explicit_commits=explicit_commits)
        replace(extension.AsyncSession, "__aexit__", roll_back_on_async_exit)
        self._async_engine = engine
        self._extension = extension

    def _new_session(self, connection: Any, options: dict[str, Any]) -> Any:
        return self._extension.AsyncSession(bind=connection, **options)

    def _driver_of(self, pooled: Any) -> Any:
        async_guard_for(pooled.driver_connection, shared=True).cover(pooled.dbapi_connection)
        return pooled.driver_connection

    def _discard(self, connection: Connection, driver: Any) -> None:
        """Awaits nothing. If `invalidate` were cancelled while it closes a connection, the pool would keep that."""
        if driver is not None and not connection.closed and not connection.invalidated:
            connection.detach()
            self._waits.close(driver)
        connection.invalidate()

    @contextmanager
    def _joined(self, connection: Connection, block: Block) -> Iterator["AsyncConnection"]:
        with super()._joined(connection, block):
            yield self._extension.AsyncConnection(self._async_engine, connection)
