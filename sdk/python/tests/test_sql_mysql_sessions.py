"""A busy session of MySQL or MariaDB keeps the fence's settings and its named lock between transactions."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from urllib.parse import urlsplit

import pymysql
import pytest
import sqlalchemy
from link import Link
from sql_fixtures import connect, engine_for

import weir
import weir.sql
import weir.sqlalchemy
from weir._sql import mysql_links, mysql_session, statements
from weir._sql.mysql_prepared import STMT_EXECUTE
from weir.sql import CommitUnknown, RolledBack
from weir.testing import eventually

pytestmark = pytest.mark.parametrize("store", ["pymysql", "pymysql with autocommit"], indirect=True)

HOLD_AGAIN = "the prepared hold, with its GET_LOCK"
SETTINGS = "SELECT CONNECTION_ID(), @@wait_timeout, @@autocommit"


@pytest.fixture(autouse=True)
def lingering(monkeypatch):
    """Makes every session busy, however slow the machine is."""
    monkeypatch.setattr(mysql_session, "LINGER", 600)


@pytest.fixture(params=[False, True], ids=["in turn", "parallel"])
def parallel(request):
    return request.param


class Recording(pymysql.Connection):
    """Lists its requests in `sent`, and calls `after` once the server has responded to one."""

    def _execute_command(self, command, sql):
        text = sql if isinstance(sql, str) else sql.decode("latin-1")
        self.sent.append(HOLD_AGAIN if command == STMT_EXECUTE else text)
        super()._execute_command(command, sql)

    def _read_ok_packet(self):
        super()._read_ok_packet()
        self.after(self.sent[-1])

    def query(self, sql, unbuffered=False):
        result = super().query(sql, unbuffered)
        self.after(sql)
        return result


class Worker:
    """Has a pool of one connection."""

    def __init__(self, store, connect, parallel=False):
        self.store, self.connections = store, []
        self.db = weir.sql.Database(partial(self._open, connect), 1, parallel=parallel)

    def _open(self, connect):
        connection = connect()
        connection.__class__ = Recording
        connection.sent, connection.after = [], lambda sql: None
        self.connections.append(connection)
        return connection

    def make_busy(self, *shards):
        for shard in shards * 3:
            self.db.run(shard, lambda _: None)
        connection = self.connections[-1]
        assert connection.sent[-2] == HOLD_AGAIN
        connection.sent.clear()
        return connection

    def write(self, shard, value):
        self.db.run(shard, lambda cursor: cursor.execute(self.store.insert(value)))


@pytest.fixture
def worker(store, parallel):
    worker = Worker(store, store.connect, parallel)
    with closing(worker.db):
        yield worker


def holder(store, shard):
    """Returns the session that has the first of a shard's named locks."""
    lock = statements.MYSQL_LOCK.replace("${row}", f"'{store.group}/{shard.name}'")
    return store.plain(f"SELECT IS_USED_LOCK({lock.replace('${epoch}', str(shard.token))})")[0]


def owner_row(store):
    return f"table_name = '{store.group}/0' AND start_key = ''"


def is_unlocked(store):
    return bool(store.plain(f"SELECT 1 FROM weir_shard_fence WHERE {owner_row(store)} FOR UPDATE SKIP LOCKED"))


def settings(db, shard):
    return db.run(shard, lambda cursor: (cursor.execute(SETTINGS), cursor.fetchall())[1], read_only=True)


def test_the_hold_is_the_only_added_round_trip_also_between_shards(store, worker):
    first, second = store.shard(1, "0"), store.shard(2, "1")
    connection = worker.make_busy(first, second)
    for value, shard in enumerate((first, first, second)):
        connection.sent.clear()
        worker.write(shard, value)
        assert connection.sent == [HOLD_AGAIN, store.insert(value), statements.MYSQL_COMMIT]
    assert (holder(store, first), holder(store, second)) == (None, connection.thread_id())
    assert is_unlocked(store)
    assert store.values() == [0, 1, 2]


@pytest.mark.parametrize("change", ["epoch = epoch + 1", "claim = 1", "cluster = 'other'"])
def test_each_transaction_checks_the_row_and_a_failed_check_releases_it(store, worker, change):
    shard, unlocked = store.shard(1), []
    connection = worker.make_busy(shard)
    connection.after = lambda sql: "GET_LOCK" in sql and unlocked.append(is_unlocked(store))
    store.plain(f"UPDATE weir_shard_fence SET {change} WHERE {owner_row(store)}")
    pytest.raises(weir.NotOwner, worker.write, shard, 1)
    assert connection.sent[0] == HOLD_AGAIN
    assert (unlocked, holder(store, shard), store.values()) == ([True, True], None, [])


def test_a_successor_fences_a_shard_whose_session_has_moved_on(store, worker):
    stale, other = store.shard(1, "0"), store.shard(2, "1")
    connection = worker.make_busy(stale, other)
    store.write(store.shard(3, "0"), 3)
    pytest.raises(weir.NotOwner, worker.write, stale, 1)
    assert connection.sent[0] == HOLD_AGAIN
    worker.write(other, 2)
    assert (store.values(), worker.connections) == ([2, 3], [connection])


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_takeover_during_a_transaction(store, parallel, level):
    def at_level():
        connection = store.connect()
        connection.query(f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        return connection

    stale, worker = store.shard(1), Worker(store, at_level, parallel)
    connection = worker.make_busy(store.shard(2, "1"), stale)
    with pytest.raises((pymysql.Error, RolledBack)), worker.db.transaction(stale) as cursor:
        assert connection.sent[0] == HOLD_AGAIN
        assert not is_unlocked(store)
        cursor.execute(store.insert(1))
        store.write(store.shard(3), 3)
    with closing(worker.db):
        pytest.raises(weir.NotOwner, worker.write, stale, 2)
    assert store.values() == [3]


def test_a_takeover_from_a_worker_that_is_paused_between_transactions(store, worker):
    stale = store.shard(1)
    worker.make_busy(stale)
    store.write(store.shard(2), 2)
    pytest.raises(weir.NotOwner, worker.write, stale, 1)
    assert store.values() == [2]


def test_names_and_tokens_reach_the_prepared_hold_unchanged(store, worker):
    name = "it's 100% ${token} \\ ü" + "x" * 150
    shard = store.shard(2**62 + 1, name, 0, cluster="ü")
    connection = worker.make_busy(shard)
    worker.write(shard, 1)
    assert len(connection.sent) == 3
    store.plain(f"UPDATE weir_shard_fence SET epoch = epoch + 1 WHERE changefeed = '{store.group}'")
    pytest.raises(weir.NotOwner, worker.write, shard, 2)
    assert store.values() == [1]


def test_a_server_that_prepares_no_further_statement_only_costs_round_trips(store, worker, monkeypatch):
    def refuse(*_):
        raise pymysql.OperationalError(1461, "Can't create more than max_prepared_stmt_count statements")

    monkeypatch.setattr(mysql_links, "Prepared", refuse)
    shard = store.shard(1)
    for value in range(4):
        worker.write(shard, value)
    assert (store.values(), len(worker.connections)) == ([0, 1, 2, 3], 1)


def test_a_killed_session_is_replaced(store, worker):
    shard = store.shard(1)
    store.plain(f"KILL {worker.make_busy(shard).thread_id()}")
    eventually(lambda: not holder(store, shard))
    worker.write(shard, 1)
    assert (store.values(), len(worker.connections)) == ([1], 2)
    worker.make_busy(shard)


@pytest.mark.parametrize("text", [HOLD_AGAIN, "INSERT", "COMMIT"])
def test_only_a_lost_commit_has_an_unknown_outcome(store, worker, text):
    def lose_response(sql):
        if sql.startswith(text):
            raise pymysql.OperationalError(2013, "Lost connection")

    shard = store.shard(1)
    connection = worker.make_busy(shard)
    connection.after = lose_response
    if text == "COMMIT":
        pytest.raises(CommitUnknown, worker.write, shard, 1)
    else:
        worker.write(shard, 1)
    assert (store.values(), connection.open) == ([1], False)


def test_a_failed_block_commits_nothing_and_leaves(store, worker):
    shard = store.shard(1)
    worker.make_busy(shard)
    with pytest.raises(KeyError), worker.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
        raise KeyError
    assert (store.values(), holder(store, shard)) == ([], None)


def test_a_block_that_has_released_the_named_lock_does_not_hide_the_next_one(store, worker):
    shard = store.shard(1)
    connection = worker.make_busy(shard)
    worker.db.run(shard, lambda cursor: cursor.execute("SELECT RELEASE_ALL_LOCKS()"))
    assert worker.db.run(shard, lambda _: holder(store, shard)) == connection.thread_id()


def test_unique_checks_that_a_function_has_turned_off_are_on_in_the_next_transaction(store, worker):
    shard, function = store.shard(1), f"f{store.group}()"
    store.plain(f"CREATE FUNCTION {function} RETURNS int DETERMINISTIC BEGIN SET unique_checks = 0; RETURN 1; END")
    worker.make_busy(shard)
    worker.db.run(shard, lambda cursor: cursor.execute(f"SELECT {function}"))
    assert worker.db.run(shard, lambda cursor: cursor.execute("SELECT 1 FROM DUAL WHERE @@unique_checks")) == 1


def test_a_read_and_a_claim_get_the_settings_of_the_application(store, worker):
    shard = store.shard(1)
    before = settings(worker.db, shard)
    worker.make_busy(shard)
    assert settings(worker.db, shard) == before
    worker.make_busy(shard)
    worker.write(store.shard(2), 2)  # its claim would otherwise terminate its own session
    assert settings(worker.db, store.shard(3, "1")) == before


def test_an_unused_session_leaves(store, worker, monkeypatch):
    shard = store.shard(1)
    before = settings(worker.db, shard)
    monkeypatch.setattr(mysql_session, "LINGER", 0.3)
    worker.make_busy(shard)
    worker.db.run(shard, lambda cursor: (cursor.execute(store.insert(1)), time.sleep(0.7)))
    eventually(lambda: not holder(store, shard))
    assert (settings(worker.db, shard), store.values()) == (before, [1])


def test_the_watcher_does_not_commit_a_long_transaction(store, worker, monkeypatch):
    shard = store.shard(1)
    monkeypatch.setattr(mysql_session, "LINGER", 0.3)
    connection = worker.make_busy(shard)
    with suppress(KeyError), worker.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
        time.sleep(0.7)
        assert (holder(store, shard), is_unlocked(store)) == (connection.thread_id(), False)
        raise KeyError
    assert store.values() == []


def test_a_session_that_cannot_leave_is_discarded(store, monkeypatch):
    server = urlsplit(store.address).netloc.partition("@")[2]
    link, shard = Link(server), store.shard(1)
    worker = Worker(store, partial(connect, "pymysql", store.address.replace(server, link.address)))
    monkeypatch.setattr(mysql_session, "LINGER", 0.3)
    connection = worker.make_busy(shard)
    link.open.clear()
    eventually(lambda: not connection.open)
    link.open.set()
    with closing(worker.db), worker.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
    assert store.values() == [1]


def test_a_session_gives_way_to_another_of_its_shard(store):
    shard, worker = store.shard(1), Worker(store, store.connect)
    with closing(worker.db):
        worker.make_busy(shard)
        with store.db.transaction(shard) as cursor:
            assert holder(store, shard) == cursor.connection.thread_id()


def test_a_pool_of_the_application_gets_its_connection_back_without_the_fence(store):
    engine, shard = engine_for("pymysql", store.connect), store.shard(1)
    for _ in range(3):
        weir.sqlalchemy.Database(engine).run(shard, lambda connection: connection.execute(sqlalchemy.text("SELECT 1")))
    assert not holder(store, shard)
    engine.dispose()


def test_a_closed_database_leaves_no_thread(store, worker):
    before = set(threading.enumerate())
    worker.make_busy(store.shard(1))
    worker.db.close()
    eventually(lambda: before.issuperset(threading.enumerate()))


def test_more_threads_than_slots_share_two_shards(store, parallel):
    def count(cursor, shard):
        cursor.execute(f"SELECT count(*) FROM {store.table} WHERE v % 2 = {shard.name}")
        return cursor.fetchone()[0]

    def write(number):
        shard = shards[number % 2]
        # Two transactions that overlap would count the same rows, and so collide.
        db.run(shard, lambda c: c.execute(store.insert(number if parallel else 2 * count(c, shard) + number % 2)))

    shards = store.shard(1, "0"), store.shard(2, "1")
    with closing(weir.sql.Database(store.connect, 40, parallel=parallel)) as db, ThreadPoolExecutor(40) as threads:
        list(threads.map(write, range(400)))
    assert store.values() == list(range(400))
