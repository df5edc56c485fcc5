"""What a guarded connection still does, and what remains of it after a block."""

import gc
import sqlite3
import threading
import uuid
import weakref
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import psycopg2.extras
import psycopg2.sql
import pymysql
import pytest

import weir
import weir.sql


def only(*drivers):
    return pytest.mark.parametrize("store", drivers, indirect=True)


def test_cursors_and_connections_are_useless_after_their_block(store):
    with store.db.transaction(store.shard(1)) as cursor:
        connection = cursor.connection
        kept = connection.cursor()
    for late in (kept, connection.cursor()):
        with pytest.raises(weir.WeirError, match="SHARD_TX_ENDED"):
            late.execute(store.insert(1))
    with store.db.transaction(store.shard(2, "1")) as cursor:
        assert cursor.connection is connection
        with pytest.raises(weir.WeirError, match="SHARD_TX_ENDED"):
            kept.execute(store.insert(2))
        cursor.execute(store.insert(3))
    assert store.values() == [3]


def test_a_refused_commit_fails_the_block_and_spares_the_next(store):
    shard = store.shard(1)
    with pytest.raises(weir.sql.RolledBack), store.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
        with pytest.raises(weir.sql.RolledBack):
            cursor.connection.commit()
    store.write(shard, 2)
    assert store.values() == [2]


def test_a_rollback_does_not_hide_its_cause(store):
    with pytest.raises(KeyError), store.db.transaction(store.shard(1)) as cursor, cursor.connection:
        cursor.connection.rollback()
        raise KeyError


@only("psycopg2 with autocommit")
def test_a_block_waits_for_a_statement_that_another_thread_has_begun(store):
    admitted, resume = threading.Event(), threading.Event()

    class Slow(psycopg2.extensions.cursor):
        def execute(self, query):
            admitted.set()
            resume.wait()
            super().execute(query)

    def abandon(cursor):
        threads.submit(cursor.connection.cursor(cursor_factory=Slow).execute, store.insert(1))
        admitted.wait()
        raise KeyError

    with ThreadPoolExecutor(2) as threads:
        block = threads.submit(store.db.run, store.shard(1), abandon)
        admitted.wait(30)
        wait([block], timeout=0.3)
        resume.set()
    assert isinstance(block.exception(), KeyError)
    assert store.values() == []


def test_a_closed_connection_and_its_class_are_freed(store):
    guarded = store.db.run(store.shard(1), lambda cursor: weakref.ref(type(cursor.connection)))
    store.db.close()
    gc.collect()
    assert guarded() is None


@only("psycopg2")
def test_the_helpers_of_psycopg2(store):
    extras, sql = psycopg2.extras, psycopg2.sql
    insert = sql.SQL("INSERT INTO {} VALUES ({}), %s").format(sql.Identifier(store.table), sql.Literal(1))
    with store.db.transaction(store.shard(1)) as cursor:
        connection = cursor.connection
        extras.register_uuid(conn_or_curs=connection)
        extras.register_composite(store.table, cursor)
        extras.execute_values(cursor, insert, [(2,)])
        extras.execute_batch(cursor, store.insert("length(%s)"), [("abc",), ("'; COMMIT",)])
        rows = connection.cursor("named", cursor_factory=extras.RealDictCursor)
        rows.execute(query="SELECT %s AS id", vars=[uuid.NAMESPACE_DNS])
        assert isinstance(rows, extras.RealDictCursor)
        assert list(rows) == [{"id": uuid.NAMESPACE_DNS}]
    assert store.values() == [1, 2, 3, 9]


@only("psycopg")
def test_the_helpers_of_psycopg(store):
    with store.db.transaction(store.shard(1)) as cursor:
        connection = cursor.connection
        assert psycopg.types.TypeInfo.fetch(connection, "text").oid == 25
        with pytest.raises(psycopg.IntegrityError), connection.transaction():
            cursor.executemany(store.insert("%s"), [(1,), (1,)])
        with connection.pipeline():
            connection.execute(store.insert(2), prepare=True)
            connection.execute(psycopg.sql.SQL(store.insert("{}")).format(3))
        with cursor.copy(f"COPY {store.table} FROM STDIN") as copy:
            copy.write_row([4])
        with connection.cursor("named", row_factory=psycopg.rows.dict_row) as rows:
            assert list(rows.execute("SELECT 1 AS n")) == [{"n": 1}]
        assert list(cursor.stream("SELECT 1")) == [(1,)]
    assert store.values() == [2, 3, 4]


@only("pymysql")
def test_the_helpers_of_pymysql(store):
    with store.db.transaction(store.shard(1)) as cursor:
        cursor.connection.ping()
        with cursor.connection.cursor(pymysql.cursors.SSDictCursor) as rows:
            rows.execute("SELECT 1 AS n")
            assert list(rows) == [{"n": 1}]
        cursor.executemany(store.insert("%s"), [(1,), (2,)])
        with pytest.raises(pymysql.IntegrityError):
            cursor.execute(store.insert(1))
        cursor.execute(store.insert(3))
    assert store.values() == [1, 2, 3]


class OwnConnection(sqlite3.Connection):
    def execute(self, sql):
        return super().execute(sql)


@only("sqlite3")
@pytest.mark.parametrize("factory", [sqlite3.Connection, OwnConnection])
def test_the_helpers_of_sqlite3(store, factory):
    store.db = weir.sql.Database(lambda: sqlite3.connect(store.file, factory=factory))
    with store.db.transaction(store.shard(1)) as cursor:
        connection = cursor.connection
        assert isinstance(connection, factory)
        connection.row_factory = sqlite3.Row
        connection.executemany(store.insert("?"), ((n,) for n in (1, 2)))
        assert connection.execute("SELECT 1 AS n").fetchone()["n"] == 1
    with pytest.raises(weir.WeirError, match="SHARD_TX_ENDED"):
        connection.execute(store.insert(3))
    assert store.values() == [1, 2]
