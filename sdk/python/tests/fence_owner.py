"""The Python owner of the SQL fence's conformance table, which is in shards/shardsql/cases_test.go.

Each line of input is a JSON array: a method of Owner and its arguments. The response is {} or {"error": ...}. SQLite
has no network on which the test could pause it, so {"reached": ...} precedes each statement and waits for a line.
This also runs with the packages of earlier releases.
"""

import asyncio
import contextvars
import inspect
import io
import json
import logging
import sqlite3
import sys
import warnings
from contextlib import AsyncExitStack, ExitStack, closing, suppress

import asyncpg
import django.db.transaction
import psycopg
import psycopg2.extras
import pymysql
import sqlalchemy
import sqlalchemy.orm
from sql_fixtures import async_engine_for, connect, connect_async, django_alias, engine_for, made_up_shard

import weir.sql
import weir.sqlalchemy

# A session that left in the background would shift the numbers of the requests at which the table pauses its owner.
# Without that, a transaction after a claim enters its session, and one after a commit finds it entered.
with suppress(ImportError):
    from weir._sql import mysql_session
    mysql_session.LINGER = 600

# Any other exception is a bug in this file or in the package, and ends the process.
EXPECTED = (
    weir.WeirError, weir.NotOwner, psycopg.Error, psycopg2.Error, pymysql.Error, sqlite3.Error,
    sqlalchemy.exc.SQLAlchemyError, django.db.Error, asyncpg.PostgresError, asyncpg.InterfaceError,
    asyncpg.InternalClientError,
)
CURSOR_LAYERS = ("cursor", "django")


class Account(sqlalchemy.orm.declarative_base()):
    __tablename__ = "accounts"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)


def respond(**response):
    print(json.dumps(response), flush=True)


def reach(statement):
    respond(reached=statement)
    sys.stdin.readline()


def for_layer(layer):
    """The table describes one transaction that commits at its end. Release 0.4.0 has no other kind of session."""
    has_option = "explicit_commits" in inspect.signature(weir.sqlalchemy.Database).parameters
    return {"explicit_commits": False} if has_option and layer == "session" else {}


class Owner:
    def open(self, driver, layer, address, isolation, parallel, idle_timeout, xa):
        def traced():
            return trace(connect(driver, address))

        def trace(connection):
            if driver == "sqlite3":
                connection.execute("PRAGMA synchronous = off")
                connection.set_trace_callback(reach)
            if driver == "pymysql" and isolation:
                connection.query(f"SET SESSION TRANSACTION ISOLATION LEVEL {isolation}")
            return connection

        self.driver = driver
        self.layer = layer
        self.shards = {}
        options = {name: True for name, is_set in (("parallel", parallel), ("xa", xa)) if is_set}
        if layer == "cursor":
            self.db = weir.sql.Database(traced, idle_timeout=idle_timeout, **options)
            self.close = self.db.close
        elif layer == "django":
            from weir.django import Database

            settings = {"isolation_level": None} if driver == "pymysql" else {}  # Django would override the setup's
            wrapper = django.db.connections[django_alias(driver, address, **settings)]
            untraced = wrapper.get_new_connection
            wrapper.get_new_connection = lambda parameters: trace(untraced(parameters))
            self.db = Database(wrapper.alias, idle_timeout=idle_timeout, **options)
            self.close = wrapper.close
        else:
            engine = engine_for(driver, traced)
            self.db = weir.sqlalchemy.Database(engine, idle_timeout=idle_timeout, **options, **for_layer(layer))
            self.close = engine.dispose

    def begin(self, cluster, name, count, token, forbid_ddl):
        shard = self.shards.setdefault(token, made_up_shard("g", token, name, count, cluster, forbid_ddl=forbid_ddl))
        self.block = ExitStack()
        enter = self.db.session if self.layer == "session" else self.db.transaction
        self.handle = self.block.enter_context(enter(shard))
        self.actions = Actions(self.driver, self.layer, self.handle, token)

    def execute(self, statement):
        self.handle.execute(statement if self.layer in CURSOR_LAYERS else sqlalchemy.text(statement))

    def interrupt(self, statement):
        self.actions.raw.set_progress_handler(lambda: True, 100_000)
        self.execute(statement)

    def call(self, action):
        getattr(self.actions, action.replace(" ", "_"))()

    def end(self):
        self.block.close()


class Actions:
    """What an application can do to its transaction, other than run a statement."""

    def __init__(self, driver, layer, handle, token):
        self.driver = driver
        self.session = handle if layer == "session" else None
        self.connection = handle.connection() if layer == "session" else handle
        self.raw = handle.connection if layer in CURSOR_LAYERS else self.connection.connection.dbapi_connection
        self.token = token
        self.write = f"INSERT INTO writes VALUES ({token})"

    def commit(self):
        self.raw.commit()

    def rollback(self):
        self.raw.rollback()

    def with_connection(self):
        with self.raw:
            pass

    def autocommit(self):
        if self.driver == "pymysql":
            self.raw.autocommit(True)
        elif self.driver == "sqlite3":
            self.raw.isolation_level = None
        else:
            self.raw.autocommit = True

    def another_cursor(self):
        """Avoids the connection's default cursor."""
        cursor = {
            "psycopg2": lambda: self.raw.cursor(cursor_factory=psycopg2.extras.RealDictCursor),
            "psycopg": lambda: psycopg.ClientCursor(self.raw),
            "pymysql": lambda: pymysql.cursors.SSCursor(self.raw),
            "sqlite3": lambda: self.raw,
        }[self.driver]()
        for statement in ("ROLLBACK", self.write, "COMMIT"):
            with suppress(*EXPECTED):
                cursor.execute(statement)

    def copy(self):
        if self.driver == "psycopg2":
            self.raw.cursor().copy_from(io.StringIO(f"{self.token}\n"), "writes")
        else:
            with self.raw.cursor().copy("COPY writes FROM STDIN") as copy:
                copy.write_row([self.token])

    def pipeline(self):
        with self.raw.pipeline():
            self.raw.execute("ROLLBACK")
        with self.raw.pipeline():
            self.raw.execute(self.write)
            self.raw.execute("COMMIT")

    def reset(self):
        self.raw.reset()

    def executescript(self):
        self.raw.executescript(self.write)

    def ping(self):
        self.raw.ping(reconnect=True)

    def flush_a_duplicate(self):
        self.session.add(Account(id=1))
        self.session.flush()

    def session_commit(self):
        self.session.commit()

    def session_rollback(self):
        self.session.rollback()

    def invalidate(self):
        """After the rollback, SQLAlchemy would connect again."""
        self.connection.invalidate()
        (self.session or self.connection.get_transaction()).rollback()

    def close(self):
        self.connection.close()

    def inner_atomic(self):
        with django.db.transaction.atomic(self.connection.db.alias):
            self.connection.execute(self.write)
            self.connection.execute("INSERT INTO accounts VALUES (1, 0)")

    def django_reconnect(self):
        wrapper = self.connection.db
        for step in (wrapper.close, wrapper.connect, lambda: wrapper.cursor().execute(self.write)):
            with suppress(*EXPECTED):
                step()


def default_isolation(address):
    """With asyncpg, SQLAlchemy 1.4 overrides the database's default level, on which the serialization case relies."""
    if not sqlalchemy.__version__.startswith("1."):
        return {}
    with closing(connect("psycopg", address)) as connection:
        return {"isolation_level": connection.execute("SHOW default_transaction_isolation").fetchone()[0].upper()}


class AsyncOwner:
    """Is Owner for the drivers "asyncpg" and "async-psycopg"."""

    def open(self, driver, layer, address, isolation, parallel, idle_timeout, xa):
        self.driver = driver.removeprefix("async-")
        self.layer = layer
        self.shards = {}
        if layer == "cursor":
            self.db = weir.sql.AsyncDatabase(lambda: connect_async(self.driver, address), idle_timeout=idle_timeout)
            self.close = self.db.close
        else:
            engine = async_engine_for(self.driver, address, **default_isolation(address))
            self.db = weir.sqlalchemy.AsyncDatabase(engine, idle_timeout=idle_timeout, **for_layer(layer))
            self.close = engine.dispose

    async def begin(self, cluster, name, count, token, forbid_ddl):
        shard = self.shards.setdefault(token, made_up_shard("g", token, name, count, cluster, forbid_ddl=forbid_ddl))
        self.block = AsyncExitStack()
        enter = self.db.session if self.layer == "session" else self.db.transaction
        self.handle = await self.block.enter_async_context(enter(shard))
        self.library_actions = None
        if self.layer == "cursor":
            self.raw = getattr(self.handle, "connection", self.handle)
        else:
            self.library_actions = await self.handle.run_sync(lambda h: Actions(self.driver, self.layer, h, token))
            self.raw = self.library_actions.raw.driver_connection
        self.actions = (AsyncpgActions if self.driver == "asyncpg" else AsyncPsycopgActions)(self.raw, token)

    async def execute(self, statement):
        if self.driver == "asyncpg" and ";" in statement:  # SQLAlchemy would prepare it, which a script does not allow
            await self.raw.execute(statement)
        else:
            await self.handle.execute(statement if self.layer == "cursor" else sqlalchemy.text(statement))

    async def call(self, action):
        name = action.replace(" ", "_")
        if self.library_actions and (name in ("commit", "rollback") or not hasattr(self.actions, name)):
            await sqlalchemy.util.greenlet_spawn(getattr(self.library_actions, name))
        else:
            await getattr(self.actions, name)()

    async def end(self):
        await self.block.aclose()


class AsyncPsycopgActions:
    def __init__(self, raw, token):
        self.raw = raw
        self.token = token
        self.escape = ("ROLLBACK", f"INSERT INTO writes VALUES ({token})", "COMMIT")
        self.commit = raw.commit
        self.rollback = raw.rollback

    async def with_connection(self):
        async with self.raw:
            pass

    async def autocommit(self):
        await self.raw.set_autocommit(True)

    async def another_cursor(self):
        for statement in self.escape:
            with suppress(*EXPECTED):
                await psycopg.AsyncClientCursor(self.raw).execute(statement)

    async def copy(self):
        async with self.raw.cursor().copy("COPY writes FROM STDIN") as copy:
            await copy.write_row([self.token])

    async def pipeline(self):
        for statement in self.escape:
            async with self.raw.pipeline():
                await self.raw.execute(statement)


class AsyncpgActions:
    """The driver has no methods to commit and roll back, other than those of its transaction objects."""

    def __init__(self, raw, token):
        self.raw = raw
        self.token = token
        self.commit = raw._top_xact.commit
        self.rollback = raw._top_xact.rollback
        self.reset = raw.reset

    async def with_connection(self):
        async with self.raw.transaction():
            pass

    async def autocommit(self):
        """It is always on outside a transaction."""

    async def another_cursor(self):
        for statement in ("ROLLBACK", f"INSERT INTO writes VALUES ({self.token})", "COMMIT"):
            with suppress(*EXPECTED):
                prepared = await self.raw.prepare(statement, name="")
                await prepared.fetch()

    async def copy(self):
        await self.raw.copy_records_to_table("writes", records=[(self.token,)])


class Steps:
    """Runs coroutines as if one task awaited them in turn. The loop stops in between, since Django refuses one."""

    def __init__(self):
        self.loop = asyncio.new_event_loop()
        self.context = contextvars.copy_context()

    def run(self, coroutine):
        async def step():
            try:
                await coroutine
            finally:
                self.context = contextvars.copy_context()

        self.context.run(self.loop.run_until_complete, step())


def main():
    # The libraries complain about the lost connections and the misuse that the cases consist of.
    logging.disable()
    warnings.simplefilter("ignore")
    steps = Steps()
    while line := sys.stdin.readline():
        method, *arguments = json.loads(line)
        if method == "open":
            owner = AsyncOwner() if arguments[0].startswith("async") else Owner()
        try:
            result = getattr(owner, method)(*arguments)
            if inspect.iscoroutine(result):
                steps.run(result)
        except EXPECTED as error:
            cause = error.__cause__ if isinstance(error, django.db.Error) else getattr(error, "orig", error)
            state = getattr(cause, "pgcode", None) or getattr(cause, "sqlstate", None) or ""
            respond(error=f"{type(error).__name__} {state} {error}")
        else:
            respond()


if __name__ == "__main__":
    main()
