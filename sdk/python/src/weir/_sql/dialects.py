"""What differs between the databases: how rows are held, updated and taken from a stale owner."""

import math
import re
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from weir._contexts import NOTHING
from weir._errors import WeirError, describe
from weir._ownership import Loss
from weir._shard import Shard, ownership_of
from weir._sql import statements as sql
from weir._sql.failures import Failure, classify, sql_state

# The number of named locks that an owner row has on MySQL. It is part of the format.
SLOTS = 16
CLAIM_LOST = Loss("SHARD_CLAIM_LOST", "the database no longer has this owner's claim, as after a failover; "
                  "the shard starts again with a new token")


class DDLForbidden(Exception):
    """The worker has `Config.forbid_ddl`."""


def unreadable(table: str, read: Exception, creation: str) -> WeirError:
    """Takes the error of a read, and the result of an attempt to create the table before it."""
    return WeirError(
        "SHARD_FENCE_UNAVAILABLE", f"cannot read or create the table {table}; apply the output of `weir sql ddl`, and "
        f"grant SELECT, INSERT and UPDATE on the table: {describe(read)}; {creation}",
    )


class Row(NamedTuple):
    """An owner row or a key row."""

    name: str
    token: int = 0
    revoked: int = 0
    cluster: str = ""
    worker: str = ""


class TableID(NamedTuple):
    """Tells a table from an earlier one of its name; see restore.py."""

    database: str
    table: int  # 0 if it is missing; a rebuild, such as VACUUM FULL, changes it too
    oid: int = 0  # survives a rebuild; 0 except in PostgreSQL


@dataclass
class Owner:
    """What the links of one owner at one database share."""

    shard: Shard
    parallel: bool
    xa: bool
    table: TableID = TableID("", 0)  # the fence's, as of the claim
    by_function: bool = False  # see use_functions
    values: dict[str, str] = field(default_factory=dict)
    last_hold: tuple[object, str] = (None, "")  # on PostgreSQL: its text, and what that depends on


class Link(ABC):
    """One owner's use of one DB-API connection. Statements carry literals, since drivers' parameters differ."""

    kind: str  # the cluster's lists of cursors store it
    schema: str
    server_is_read_only: str
    identify: str
    empty = "''"
    unless_present = " ON CONFLICT DO NOTHING"
    is_dirty = False  # the session may still have a transaction, a lock or a setting of the fence

    def __init__(self, connection: Any, owner: Owner, read_only: bool = False) -> None:
        self.connection = connection
        self.shard = owner.shard
        self.owner = owner
        self.read_only = read_only  # such a transaction holds nothing, except on SQLite
        self._values = owner.values  # which all of its links share, so a link's own values need a copy
        if not self._values:
            self._describe(owner.shard)
            owner.values = self._values

    @property
    def owner_row(self) -> str:
        return f"{self.shard.group}/{self.shard.name}"

    def _describe(self, shard: Shard) -> None:
        tenure = ownership_of(shard).tenure
        self._values = {
            "owner_row": self.literal(self.owner_row), "cluster": self.literal(tenure.cluster), "empty": self.empty,
            "group": self.literal(shard.group), "worker": self.literal(tenure.node), "token": str(shard.token),
            "layout": str(shard.count + 1), "read_only": self.server_is_read_only,
        }
        self._values["own"] = self.expand(sql.OWN_ROW)

    def literal(self, text: str) -> str:
        """Quotes text in a way that depends on no setting of the session or the driver."""
        return f"'{text}'" if re.fullmatch(r"[A-Za-z0-9_./:;-]*", text) else self._encoded(text.encode().hex())

    def literals(self, texts: Sequence[str]) -> str:
        return ", ".join(map(self.literal, texts))

    def expand(self, statement: str, **more: object) -> str:
        """Fills in a statement's variables. It does not scan what it has inserted, so names can contain anything."""
        values: dict[str, object] = {**self._values, **more}
        return statement.replace("${", "{").format_map(values)

    def execute(self, statement: str, **more: object) -> int:
        return self._count(self.expand(statement, **more))

    def define(self, statement: str, **more: object) -> None:
        """Sends all of a worker's DDL, so that `forbid_ddl` is checked in one place."""
        if ownership_of(self.shard).tenure.forbid_ddl:
            raise DDLForbidden("the worker is configured to run no DDL")
        self.execute(statement, **more)

    def query(self, statement: str, **more: object) -> list[tuple[Any, ...]]:
        """Returns tuples, even if the connection's cursors return dictionaries or bytes."""
        rows = [row.values() if isinstance(row, dict) else row for row in self._fetch(self.expand(statement, **more))]
        return [tuple(v.decode() if isinstance(v, (bytes, bytearray)) else v for v in row) for row in rows]

    def _count(self, text: str) -> int:
        with closing(self.connection.cursor()) as cursor:
            cursor.execute(text)
            return int(cursor.rowcount)

    def _fetch(self, text: str) -> Any:
        with closing(self.connection.cursor()) as cursor:
            cursor.execute(text)
            return cursor.fetchall()

    @abstractmethod
    def _encoded(self, digits: str) -> str:
        """Returns the SQL for text, given its UTF-8 in hexadecimal."""

    @abstractmethod
    def claiming(self) -> AbstractContextManager[None]:
        """Makes each statement commit by itself, so that a paused claimant holds no lock."""

    @abstractmethod
    def update(self, rows: str, condition: str, assignment: str) -> None:
        """Updates the rows that meet the condition, and skips those that are locked."""

    @abstractmethod
    def preempt(self, row: Row) -> str:
        """Terminates the fenced transactions that lock a row with a lower token, and describes the blocker."""

    @abstractmethod
    def transacting(self) -> AbstractContextManager[None]:
        """Surrounds a transaction, so that no statement in it commits by itself."""

    def send_hold(self, idle: float) -> None:
        """May precede `hold`, so that the worker creates the block's cursor while it would wait for the server."""

    @abstractmethod
    def hold(self, idle: float) -> bool:
        """Begins a transaction, and protects the owner row if it still has the token."""

    @abstractmethod
    def _verify(self) -> bool:
        """Is `is_intact`, but may raise the server's error for a failed transaction."""

    def is_intact(self) -> bool:
        """Precedes the commit, and reports whether the transaction that holds the row is still the current one."""
        try:
            return self._verify()
        except Exception as error:
            if classify(error) != Failure.REFUSED:
                raise
            return False  # the commit of a failed transaction would roll it back, without an error

    def use_functions(self) -> str:
        """Follows a complete claim. It returns the obstacle if transactions cannot use the fence's functions."""
        return ""

    def commit(self) -> None:
        self.connection.commit()

    def rollback(self) -> None:
        self.connection.rollback()

    def _terminated(self, row: Row, privilege: str, statement: str, /, **more: object) -> str:
        """A failure must not fail the claim, since the session may still end by itself."""
        blocker = f"the earlier owner {row.worker} has an open transaction"
        try:
            self.execute(statement, **more)
        except Exception as error:
            if classify(error) != Failure.REFUSED:
                raise
            return f"{blocker}, which this account cannot terminate ({describe(error)}); grant it {privilege}"
        return f"{blocker}, which is being terminated; check the database if this lasts"


def _other_session(row: Row, session: str) -> str:
    return f"the row {row.name!r} of {sql.TABLE} is locked by {session}; end that transaction"


def attribute(connection: Any, name: str, value: object) -> AbstractContextManager[None]:
    """Sets an attribute for a while. After an error it is restored only if it can be, so that the error survives."""
    return NOTHING if getattr(connection, name) == value else _changed(connection, name, value)


@contextmanager
def _changed(connection: Any, name: str, value: object) -> Iterator[None]:
    previous = getattr(connection, name)
    setattr(connection, name, value)
    try:
        yield
    except BaseException:
        try:
            setattr(connection, name, previous)
        except Exception:
            connection.close()
        raise
    setattr(connection, name, previous)


class PostgreSQL(Link):
    kind = "postgresql"
    schema = sql.POSTGRES_TABLE
    server_is_read_only = sql.POSTGRES_READ_ONLY
    identify = sql.POSTGRES_IDENTIFY

    def _encoded(self, digits: str) -> str:
        return f"convert_from(decode('{digits}', 'hex'), 'UTF8')"

    def claiming(self) -> AbstractContextManager[None]:
        return attribute(self.connection, "autocommit", True)

    def update(self, rows: str, condition: str, assignment: str) -> None:
        self.execute(sql.POSTGRES_UPDATE, rows=rows, condition=condition, assignment=assignment)

    def preempt(self, row: Row) -> str:
        name = self.literal(row.name)
        blockers = [
            self._terminated(
                row, "pg_signal_backend", sql.POSTGRES_TERMINATE, pid=int(pid), transaction=self.literal(transaction),
                row=name, epoch=row.token,
            )
            for pid, transaction in self.query(sql.POSTGRES_FENCED_SESSIONS, row=name)
        ]
        if blockers:
            return blockers[0]
        for session, in self.query(sql.POSTGRES_DESCRIBE, condition=self.expand(sql.POSTGRES_IS_ROW_LOCKER, row=name)):
            return _other_session(row, f"session {session}")
        return _other_session(row, "a session that an administrator can find in pg_locks or pg_prepared_xacts")

    def transacting(self) -> AbstractContextManager[None]:
        return attribute(self.connection, "autocommit", False)

    def use_functions(self) -> str:
        obstacle = "this account does not own the table, or may not create or execute functions"
        (installed, may_install), = self.query(sql.POSTGRES_PROBE)
        if may_install and not installed:
            try:
                self.define(sql.POSTGRES_BRIEFLY_WAIT + sql.POSTGRES_INSTALL)  # one string is one transaction
            except Exception as error:  # another claim may succeed instead, so only the probe decides
                obstacle = describe(error)
            (installed, _), = self.query(sql.POSTGRES_PROBE)
        self.owner.by_function = installed
        return "" if installed else obstacle

    def hold(self, idle: float) -> bool:
        try:
            return self._begin_with(self._hold_text(idle)) > 0
        except Exception as error:
            if sql_state(error) == "WR001":
                return False
            raise

    def _hold_text(self, idle: float) -> str:
        if self.read_only:
            return "SELECT set_config('transaction_read_only', 'on', true)"
        statement = sql.POSTGRES_HOLD_BY_FUNCTION if self.owner.by_function else sql.POSTGRES_HOLD
        inputs, text = self.owner.last_hold
        if inputs != (statement, idle):
            text = self.expand(statement, idle=f"'{math.ceil(idle * 1000)}'")
            self.owner.last_hold = (statement, idle), text
        return text

    def _begin_with(self, text: str) -> int:
        """Begins a transaction with a query, and returns its number of rows."""
        return self._count(text)


class MySQL(Link):
    """The claims on MySQL and MariaDB. mysql_links.py has the transactions."""

    kind = "mysql"
    schema = sql.MYSQL_TABLE
    server_is_read_only = sql.MYSQL_READ_ONLY
    identify = sql.MYSQL_IDENTIFY
    unless_present = " ON DUPLICATE KEY UPDATE epoch = epoch"

    def _encoded(self, digits: str) -> str:
        return f"_utf8mb4 X'{digits}'"

    def _lock(self, row: str, epoch: object, slot: int) -> str:
        lock = self.expand(sql.MYSQL_LOCK, row=row, epoch=epoch)
        return self.expand(sql.MYSQL_SLOT, lock=lock, slot=slot) if slot else lock

    @contextmanager
    def claiming(self) -> Iterator[None]:
        self.execute("SET @weir_autocommit = @@autocommit, @weir_timeout = @@innodb_lock_wait_timeout, "
                     "autocommit = 1, innodb_lock_wait_timeout = 1")
        try:
            yield
        finally:
            self.execute("SET autocommit = @weir_autocommit, innodb_lock_wait_timeout = @weir_timeout")

    def update(self, rows: str, condition: str, assignment: str) -> None:
        if unlocked := [name for name, in self.query(sql.MYSQL_UNLOCKED_ROWS, rows=rows, condition=condition)]:
            free = " AND ".join(f"IS_FREE_LOCK({self._lock('table_name', 'epoch', slot)})" for slot in range(SLOTS))
            self.execute(sql.MYSQL_UPDATE, rows=self.literals(unlocked), condition=condition, assignment=assignment,
                         free=free)

    def preempt(self, row: Row) -> str:
        locks = [self._lock(self.literal(row.name), row.token, slot) for slot in range(SLOTS)]
        columns = ", ".join(f"IS_USED_LOCK({lock}) AS slot{slot}" for slot, lock in enumerate(locks))
        holders, = self.query("SELECT ${columns}", columns=columns)
        blockers = [
            self._terminated(row, "CONNECTION_ADMIN", sql.MYSQL_TERMINATE, lock=lock)
            for lock, holder in zip(locks, holders) if holder
        ]
        return blockers[0] if blockers else _other_session(row, self._likely_lockers())

    def _likely_lockers(self) -> str:
        oldest = ""
        with suppress(Exception):  # the query needs the privilege PROCESS
            oldest = ", ".join(str(session) for session, in self.query(sql.MYSQL_OLDEST_LOCKERS))
        if not oldest:
            return "a session that is not a worker's, which an administrator can find in information_schema.innodb_trx"
        return f"a session that is not a worker's (the oldest with row locks: session {oldest})"


class SQLite(Link):
    kind = "sqlite"
    schema = sql.SQLITE_TABLE
    server_is_read_only = "0"
    identify = sql.SQLITE_IDENTIFY
    empty = "X''"

    def _encoded(self, digits: str) -> str:
        return "'" + bytes.fromhex(digits).decode().replace("'", "''") + "'"

    def claiming(self) -> AbstractContextManager[None]:
        if isinstance(getattr(self.connection, "autocommit", None), bool):  # it overrides isolation_level
            raise WeirError("SHARD_FENCE_UNAVAILABLE", "open SQLite connections without the argument autocommit")
        return attribute(self.connection, "isolation_level", None)

    def update(self, rows: str, condition: str, assignment: str) -> None:
        self.execute(sql.SQLITE_UPDATE, rows=rows, condition=condition, assignment=assignment)

    def preempt(self, row: Row) -> str:
        return _other_session(row, "another process")

    def transacting(self) -> AbstractContextManager[None]:
        # If SQLite rolls back by itself, the module then begins another transaction, which is_intact rejects.
        return attribute(self.connection, "isolation_level", "IMMEDIATE")

    def hold(self, idle: float) -> bool:
        held = self.execute(sql.SQLITE_HOLD) > 0
        self.execute("SAVEPOINT weir_fence")
        return held

    def _verify(self) -> bool:
        self.execute("RELEASE weir_fence")
        return True
