"""The fence on each driver. The shards are made up, so that a stale owner's lease can stay valid."""

import os
import re
import sqlite3
import threading
import uuid
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import psycopg2
import pymysql
import pytest
import sqlalchemy
import sqlalchemy.orm

import weir
import weir.sql
import weir.sqlalchemy
from weir._lease import Period, now
from weir._shard import Ownership, Shard, Tenure, ownership_of
from weir._sql import statements
from weir.v1.session_pb2 import Work

SERVERS = ["psycopg2", "psycopg2 with autocommit", "psycopg", "pymysql", "pymysql with autocommit"]


class Store:
    def __init__(self, driver, directory):
        self.driver = driver
        self.file = directory / "db"
        self.group = uuid.uuid4().hex
        self.table = f"t{self.group}"
        self.db = weir.sql.Database(self.connect)
        self.plain(f"CREATE TABLE {self.table} (v INTEGER PRIMARY KEY)")

    def connect(self):
        name, _, autocommit = self.driver.partition(" ")
        if name == "sqlite3":
            return sqlite3.connect(self.file, check_same_thread=False, isolation_level=None if autocommit else "")
        if name == "pymysql":
            url = urlsplit(os.environ["MYSQL_URL"])
            return pymysql.connect(
                host=url.hostname, port=url.port, user=url.username, database=url.path[1:], autocommit=bool(autocommit),
            )
        connection = {"psycopg2": psycopg2, "psycopg": psycopg}[name].connect(os.environ["POSTGRES_URL"])
        connection.autocommit = bool(autocommit)
        return connection

    def plain(self, statement):
        with closing(self.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            rows = [row[0] for row in cursor.fetchall()] if cursor.description else None
            connection.commit()
            return rows

    def shard(self, token, name="0", count=2, cluster="c", lowest=0):
        period = Period()
        period.deadline = now() + 600
        tenure = Tenure(cluster, f"{self.group}/w{token}", 10, 0, None, lambda: None, lambda: lowest)
        return Shard(Work(group=self.group, shard=name, shard_count=count), token, Ownership(tenure, period, 1))

    def insert(self, value):
        return f"INSERT INTO {self.table} VALUES ({value})"

    def write(self, shard, value):
        self.db.run(shard, lambda cursor: cursor.execute(self.insert(value)))

    def values(self):
        return self.plain(f"SELECT v FROM {self.table} ORDER BY v")


@pytest.fixture(params=[*SERVERS, "sqlite3", "sqlite3 with autocommit"])
def store(request, tmp_path):
    store = Store(request.param, tmp_path)
    yield store
    store.db.close()


def test_the_statements_are_those_of_the_format():
    def words(text):
        return re.sub(r"\s+", "", text)

    page = words((Path(__file__).parents[3] / "docs/reference/sql-fence.md").read_text())
    for name, value in vars(statements).items():
        for statement in ([value] if isinstance(value, str) else value) if name.isupper() else []:
            assert words(statement) in page, name


@pytest.mark.parametrize("name, count", [("0", 2), ("it's 100% ${token} \\ ü", 0)])
def test_a_stale_owner_is_fenced(store, name, count):
    old, new = store.shard(1, name, count), store.shard(2, name, count)
    store.write(old, 1)
    assert store.values() == [1]
    store.write(new, 2)
    with pytest.raises(weir.NotOwner, match="FENCED"):
        store.write(old, 3)
    assert ownership_of(old).loss().newer_token == 2
    with pytest.raises(weir.NotOwner, match="SHARD_CLAIMED_BY_OTHER"):
        store.write(store.shard(3, name, count, cluster="other"), 4)
    assert store.values() == [1, 2]


def test_a_claim_fences_the_overlapping_shards_of_other_counts(store):
    even, odd = store.shard(1, "0", 2), store.shard(2, "1", 2)
    store.write(even, 1)
    store.write(odd, 2)
    store.write(store.shard(4, "2", 4), 3)
    store.write(odd, 4)
    for stale in (even, store.shard(3, "0", 1)):
        with pytest.raises(weir.NotOwner, match="FENCED"):
            store.write(stale, 5)
    assert store.values() == [1, 2, 3, 4]


def test_rows_of_the_release_without_counts_are_revoked_below_the_lowest_token(store):
    for token in (1, 5):
        store.write(store.shard(token, str(token), 8), token)
    store.plain(f"UPDATE weir_shard_fence SET run = 0 WHERE changefeed = '{store.group}'")
    store.db = weir.sql.Database(store.connect)
    store.write(store.shard(9, "0", 8, lowest=4), 9)
    assert store.plain(f"SELECT epoch FROM weir_shard_fence WHERE changefeed = '{store.group}' AND claim = 1") == [1]


@pytest.mark.parametrize("store", SERVERS, indirect=True)
def test_a_claim_terminates_the_transaction_of_a_paused_owner(store):
    with pytest.raises(Exception), store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        successor = threading.Thread(target=store.write, args=(store.shard(2), 2))
        successor.start()
        successor.join(8)  # before the idle timeout
    assert store.values() == [2]


def test_nothing_commits_after_an_error_a_lapse_or_an_end_inside_the_block(store):
    shard = store.shard(1)
    with pytest.raises(KeyError), store.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
        raise KeyError
    with pytest.raises((weir.sql.RolledBack, pymysql.OperationalError)), store.db.transaction(shard) as cursor:
        cursor.connection.rollback()
        cursor.execute(store.insert(2))
    with pytest.raises(weir.NotOwner, match="LEASE_LAPSED"), store.db.transaction(shard) as cursor:
        cursor.execute(store.insert(3))
        ownership_of(shard).period.deadline = 0
    assert store.values() == []


@pytest.mark.parametrize("store", ["psycopg2", "psycopg"], indirect=True)
def test_an_ignored_error_is_no_commit(store):
    with pytest.raises(weir.sql.RolledBack), store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        with pytest.raises(Exception):
            cursor.execute(store.insert(1))


@pytest.mark.parametrize("store", SERVERS, indirect=True)
def test_a_lost_connection_is_retried_and_reported(store):
    shard, stalls = store.shard(1), []

    def step(cursor):
        stalls.append(ownership_of(shard).stall())
        cursor.execute(store.insert(len(stalls)))
        if not stalls[-1]:
            mysql = "pymysql" in store.driver
            cursor.execute("KILL CONNECTION_ID()" if mysql else "SELECT pg_terminate_backend(pg_backend_pid())")
        shard.stopping.set()
        return 3

    store.db.poll(shard, step)
    assert stalls[-1].reason == "SHARD_DATABASE_WAIT"
    assert (store.values(), shard.load, ownership_of(shard).stall()) == ([len(stalls)], 3, None)


def test_a_database_that_has_lost_the_claim_ends_the_ownership(store):
    shard = store.shard(1)
    store.write(shard, 1)
    store.plain(f"DELETE FROM weir_shard_fence WHERE changefeed = '{store.group}'")
    with pytest.raises(weir.NotOwner, match="SHARD_CLAIM_LOST"):
        store.write(shard, 2)


@pytest.mark.parametrize("store", ["psycopg2", "pymysql", "sqlite3"], indirect=True)
@pytest.mark.parametrize("options", [{}, {"isolation_level": "AUTOCOMMIT"}])
def test_sqlalchemy(store, options):
    url = {"psycopg2": "postgresql+psycopg2://", "pymysql": "mysql+pymysql://", "sqlite3": "sqlite://"}[store.driver]
    db = weir.sqlalchemy.Database(sqlalchemy.create_engine(url, creator=store.connect, **options))

    class Value(sqlalchemy.orm.declarative_base()):
        __tablename__ = store.table
        v = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)

    old = store.shard(1)
    db.run(old, lambda connection: connection.execute(sqlalchemy.text(store.insert(1))))
    with db.session(old) as session:
        session.add(Value(v=2))
    with pytest.raises(KeyError), db.session(old) as session:
        session.add(Value(v=3))
        session.commit()
        raise KeyError
    store.write(store.shard(2), 4)
    with pytest.raises(weir.NotOwner), db.session(old) as session:
        session.add(Value(v=5))
    assert store.values() == [1, 2, 4]
