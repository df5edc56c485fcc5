"""The Python owner of the SQL fence's conformance table, which is in shards/shardsql/cases_test.go.

Each line of input is a JSON array: a method of Owner and its arguments. The response is {} or {"error": ...}. SQLite
has no network on which the test could pause it, so {"reached": ...} precedes each statement and waits for a line.
This also runs with the package of release 0.4.0.
"""

import io
import json
import logging
import sqlite3
import sys
import warnings
from contextlib import ExitStack, suppress

import psycopg
import psycopg2.extras
import pymysql
import sqlalchemy
import sqlalchemy.orm
from sql_fixtures import connect, engine_for, made_up_shard

import weir.sql
import weir.sqlalchemy

# Any other exception is a bug in this file or in the package, and ends the process.
EXPECTED = (
    weir.WeirError, weir.NotOwner, psycopg.Error, psycopg2.Error, pymysql.Error, sqlite3.Error,
    sqlalchemy.exc.SQLAlchemyError,
)


class Account(sqlalchemy.orm.declarative_base()):
    __tablename__ = "accounts"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)


def respond(**response):
    print(json.dumps(response), flush=True)


def reach(statement):
    respond(reached=statement)
    sys.stdin.readline()


class Owner:
    def open(self, driver, layer, address, isolation, parallel, idle_timeout):
        def traced():
            connection = connect(driver, address)
            if driver == "sqlite3":
                connection.execute("PRAGMA synchronous = off")
                connection.set_trace_callback(reach)
            if driver == "pymysql" and isolation:
                connection.query(f"SET SESSION TRANSACTION ISOLATION LEVEL {isolation}")
            return connection

        self.driver = driver
        self.layer = layer
        self.shards = {}
        options = {"parallel": True} if parallel else {}
        if layer == "cursor":
            self.db = weir.sql.Database(traced, idle_timeout=idle_timeout, **options)
            self.close = self.db.close
        else:
            engine = engine_for(driver, traced)
            self.db = weir.sqlalchemy.Database(engine, idle_timeout=idle_timeout, **options)
            self.close = engine.dispose

    def begin(self, cluster, name, count, token):
        shard = self.shards.setdefault(token, made_up_shard("g", token, name, count, cluster))
        self.block = ExitStack()
        enter = self.db.session if self.layer == "session" else self.db.transaction
        self.handle = self.block.enter_context(enter(shard))
        self.actions = Actions(self.driver, self.layer, self.handle, token)

    def execute(self, statement):
        self.handle.execute(statement if self.layer == "cursor" else sqlalchemy.text(statement))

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
        self.raw = handle.connection if layer == "cursor" else self.connection.connection.dbapi_connection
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


def main():
    # The libraries complain about the lost connections and the misuse that the cases consist of.
    logging.disable()
    warnings.simplefilter("ignore")
    owner = Owner()
    while line := sys.stdin.readline():
        method, *arguments = json.loads(line)
        try:
            getattr(owner, method)(*arguments)
        except EXPECTED as error:
            cause = getattr(error, "orig", error)
            state = getattr(cause, "pgcode", None) or getattr(cause, "sqlstate", None) or ""
            respond(error=f"{type(error).__name__} {state} {error}")
        else:
            respond()


if __name__ == "__main__":
    main()
