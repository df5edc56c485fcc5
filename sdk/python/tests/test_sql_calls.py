"""How calls wait for connections, threads and the database, and how they end with their handler."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from sql_fixtures import engine_for

import weir
import weir.sql
import weir.sqlalchemy
from weir import _runner
from weir._shard import ownership_of
from weir._sql import fenced
from weir.testing import eventually


def only(*drivers):
    return pytest.mark.parametrize("store", drivers, indirect=True)


@only("psycopg2")
@pytest.mark.parametrize("has_engine", [False, True])
def test_waiters_are_reported_and_served_in_order(store, has_engine, monkeypatch):
    monkeypatch.setattr(fenced, "WAIT_STALL", 0)
    engine = engine_for(store.driver, store.connect, pool_size=1, max_overflow=0)
    db = weir.sqlalchemy.Database(engine) if has_engine else weir.sql.Database(store.connect, max_connections=1)
    shards, served = [store.shard(1, str(n), 4) for n in range(4)], []

    def visit(shard):
        db.run(shard, lambda _: served.append(shard.name))

    for shard in shards:
        visit(shard)
    with ThreadPoolExecutor(3) as threads:
        with db.transaction(shards[0]):
            for waiters, shard in enumerate(shards[1:], 1):
                threads.submit(visit, shard)
                eventually(lambda: len(db._turns._waiters) == waiters)
                assert "waits for a connection" in ownership_of(shard).stall().detail
        visit(shards[0])
    assert served[4:] == ["1", "2", "3", "0"]


@only("psycopg2", "psycopg")
def test_a_function_that_outlasts_the_idle_timeout_is_not_repeated(store):
    calls = []

    def slow(cursor):
        calls.append(cursor.connection.info.backend_pid)
        time.sleep(0.2)
        eventually(lambda: not store.plain(f"SELECT 1 FROM pg_stat_activity WHERE pid = {calls[-1]}"))

    with pytest.raises(weir.WeirError, match="SHARD_TX_IDLE"):
        weir.sql.Database(store.connect, idle_timeout=0.2).run(store.shard(1), slow)
    assert len(calls) == 1


@only("psycopg2", "psycopg")
@pytest.mark.parametrize("timeout, is_lost, is_raised", [(None, False, True), (None, True, False), (0.5, False, False)])
def test_the_default_idle_timeout_grows_for_a_slow_owner(store, timeout, is_lost, is_raised):
    def shard_with_short_lease(token):
        shard = store.shard(token)
        ownership_of(shard).tenure = replace(ownership_of(shard).tenure, lease=0)
        return shard

    def slow(cursor):
        pid = cursor.connection.info.backend_pid
        eventually(lambda: not store.plain(f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"))
        if is_lost:
            ownership_of(first).period.deadline = 0
        cursor.execute("SELECT 1")

    db, first = weir.sql.Database(store.connect, idle_timeout=timeout), shard_with_short_lease(1)
    with pytest.raises(Exception, match="idle"):
        db.run(first, slow)
    with db.transaction(shard_with_short_lease(2)) as cursor:
        cursor.execute("SELECT current_setting('idle_in_transaction_session_timeout')::interval >= '2 s'")
        assert cursor.fetchone() == (is_raised,)


@only("psycopg2", "psycopg")
def test_connect_may_run_statements(store):
    def connect():
        connection = store.connect()
        connection.cursor().execute("SET application_name = 'relay'")
        return connection

    with weir.sql.Database(connect).transaction(store.shard(1)) as cursor:
        cursor.execute("SHOW application_name")
        assert cursor.fetchone() == ("relay",)


@only("psycopg2", "psycopg", "pymysql")
def test_a_stop_abandons_a_statement_a_connect_and_a_wait_for_the_pool(store, weir_cluster, caplog):
    connections, errors, blocked, thaw = [store.connect()], [], threading.Event(), threading.Event()

    def connect():
        if connections:
            return connections.pop()
        thaw.wait()
        return store.connect()

    def sleep(cursor):
        blocked.set()
        cursor.execute("SELECT SLEEP(10)" if store.driver == "pymysql" else "SELECT pg_sleep(10)")

    def handle(shard):
        if shard.name != "0":
            blocked.wait()
        try:
            db.run(shard, sleep)
        except weir.WeirError as error:
            errors.append(error.reason)

    db = weir.sql.Database(connect, max_connections=2)
    with weir.Worker(weir_cluster.config(store.group, count=3, stop_grace=2), handle):
        eventually(lambda: db._turns._waiters)
    thaw.set()
    assert errors == ["SHARD_DATABASE_WAIT"] * 3
    assert caplog.text.count("has stopped during a transaction") == 1


@only("sqlite3")
def test_queued_calls_do_not_outlast_the_stop_grace(store, weir_cluster):
    begun, errors = threading.Event(), []

    def handle(shard):
        begun.set()
        shard.stopping.wait()
        for _ in range(1000):
            try:
                store.db.run(shard, lambda _: time.sleep(0.02))
            except weir.WeirError as error:
                errors.append(error.reason)

    with weir.Worker(weir_cluster.config(store.group, count=1, stop_grace=5), handle):
        assert begun.wait(30)
    assert errors[-1] == "SHARD_STOPPING"


@only("sqlite3")
def test_a_call_in_another_thread_is_part_of_the_handler(store, weir_cluster):
    begun = threading.Event()

    def handle(shard):
        def publish(cursor):
            begun.set()
            eventually(lambda: ownership_of(shard).calls.closed)
            time.sleep(0.2)
            cursor.execute(store.insert(1))

        threading.Thread(target=store.db.run, args=[shard, publish]).start()
        shard.stopping.wait()

    with weir.Worker(weir_cluster.config(store.group, count=1), handle):
        assert begun.wait(30)
    assert store.values() == [1]


@only("sqlite3")
def test_a_call_that_waits_for_a_thread_is_reported(store, weir_cluster, monkeypatch):
    monkeypatch.setattr(_runner, "LOOP_BLOCKED_AFTER", 0.3)

    async def handle(shard):
        await asyncio.to_thread(store.db.poll, shard, lambda _: 0, 0.02)

    def is_reported(shard):
        stall = ownership_of(shard).stall()
        return stall and "threads of asyncio.to_thread" in stall.detail and not ownership_of(shard).progressed_at

    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        async with weir.Worker(weir_cluster.config(store.group, count=2), handle) as worker:
            while not any(map(is_reported, worker.shards)):
                await asyncio.sleep(0.02)

    asyncio.run(asyncio.wait_for(main(), 30))
