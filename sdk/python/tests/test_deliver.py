"""`deliver`, with threads and with tasks."""

import asyncio
import dataclasses
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import datetime, timedelta, timezone
from functools import partial
from types import SimpleNamespace

import pytest
import sqlalchemy
from sql_fixtures import ASYNC_KINDS, Store, connect_async, database, django_alias, health_of

import weir
import weir.django
import weir.sql
from weir._ownership import LAPSE
from weir._shard import ownership_of
from weir._sql import server_run, slow
from weir.testing import eventually

weir.django.allow_unfenced_threads()

on_sqlite = pytest.mark.parametrize("store", ["sqlite3"], indirect=True)


@pytest.fixture
def postgres(tmp_path):
    store = Store("psycopg", tmp_path)
    yield store
    store.db.close()


def outbox(store, tenant=0):
    """Returns `take` and `mark`. A tenant's events are the values in its hundred."""
    def take(tx):
        tx.execute(f"SELECT v FROM {store.table} WHERE v BETWEEN {tenant}00 AND {tenant}99 ORDER BY v")
        return [row[0] for row in tx.fetchall()]

    def mark(tx, events):
        tx.execute(f"DELETE FROM {store.table} WHERE v BETWEEN {events[0]} AND {events[-1]}")

    return take, mark


def test_only_accepted_events_are_marked(store):
    shard, sends = store.shard(1), []
    for value in (1, 2, 3):
        store.write(shard, value)

    def send(events):
        sends.append(events)
        if len(sends) == 1:
            raise weir.sql.PartlySent(2)  # a number does not say which
        if len(sends) == 2:
            return False
        if len(sends) == 3:
            raise weir.sql.PartlySent(sorted(events, reverse=True)[:1]) from TimeoutError()
        shard.stopping.set()
        time.sleep(0.05)

    take, mark = outbox(store)
    store.db.deliver(shard, take, send, mark)
    assert (sends, store.values(), shard.load) == ([[1, 2, 3]] * 3 + [[1, 2]], [], 3)


def test_a_take_that_deletes_loses_no_event(store):
    shard, sends = store.shard(1), []
    store.write(shard, 1)
    read, mark = outbox(store)

    def take(tx):
        events = read(tx)
        tx.execute(f"DELETE FROM {store.table}")
        return events

    def send(events):
        sends.append(events)
        shard.stopping.set()
        raise TimeoutError

    store.db.deliver(shard, take, send, mark)
    assert (sends, store.values()) == ([[1]], [1])


def test_a_batch_is_not_marked_after_a_restart_of_the_database(postgres, monkeypatch):
    shard, sends = postgres.shard(1), []
    postgres.write(shard, 1)

    def send(events):
        sends.append(events)
        if len(sends) == 1:
            monkeypatch.setattr(server_run, "read", lambda _: server_run.ServerRun("another", "run"))
        else:
            shard.stopping.set()

    take, mark = outbox(postgres)
    postgres.db.deliver(shard, take, send, mark)
    assert (sends, postgres.values(), shard.load) == ([[1], [1]], [], 1)


@pytest.mark.parametrize("kind", [*ASYNC_KINDS, "django"])
def test_each_front_end_undoes_a_take_and_commits_a_mark(postgres, kind):
    shard = postgres.shard(1)

    async def execute(handle, value):
        statement = postgres.insert(value)
        await handle.execute(sqlalchemy.text(statement) if hasattr(handle, "run_sync") else statement)
        return [value]

    async def stop(_):
        shard.stopping.set()

    async def main():
        async with database(kind, postgres.address) as db:
            await db.deliver(shard, lambda tx: execute(tx, 1), stop, lambda tx, _: execute(tx, 2))

    def in_django(value):
        weir.django.connections[alias].cursor().execute(postgres.insert(value))
        return [value]

    if kind == "django":
        alias = django_alias("psycopg", postgres.address)
        db = weir.django.Database(alias)
        db.deliver(shard, lambda _: in_django(1), lambda _: shard.stopping.set(), lambda *_: in_django(2))
        weir.django.connections.close_all()
    else:
        asyncio.run(main())
    assert postgres.values() == [2]


@on_sqlite
def test_a_failing_send_backs_off_despite_signals_and_is_reported(store, monkeypatch):
    monkeypatch.setattr("weir._sql.delivery.OUTAGE_STALL", 0.3)
    shard, waker, sends = store.shard(1), weir.sql.Waker(), []
    store.write(shard, 1)

    def send(events):
        sends.append(events)
        raise weir.Fatal("gone") if health_of(shard) == "stalled" else TimeoutError()

    def signal():
        while not shard.stopping.wait(0.001):
            waker.wake_all()

    threading.Thread(target=signal).start()
    take, mark = outbox(store)
    with pytest.raises(weir.Fatal):
        store.db.deliver(shard, take, send, mark, wake_on=waker)
    shard.stopping.set()
    assert len(sends) < 10 and store.values() == [1]


@on_sqlite
def test_an_owner_that_is_paused_after_its_take_begins_no_send(store):
    shard, sends = store.shard(1), []
    store.write(shard, 1)

    @contextmanager
    def trace(_, transaction):
        yield
        ownership_of(shard).lose(LAPSE)

    ownership_of(shard).tenure = dataclasses.replace(ownership_of(shard).tenure, trace=trace)
    take, mark = outbox(store)
    with pytest.raises(weir.NotOwner):
        store.db.deliver(shard, take, sends.append, mark)
    assert not sends


@pytest.mark.parametrize("style", ["threads", "tasks"])
def test_eight_hanging_webhooks_hold_up_nobody_else(postgres, weir_cluster, style):
    store, recovered, sends, pools = postgres, threading.Event(), [], []

    def send(events):
        sends.append(events[0] // 100)
        if events[0] > 100:
            recovered.wait()

    def in_thread(shard):
        take, mark = outbox(store, int(shard.name))
        store.db.deliver(shard, take, send, mark, 0.1, send_timeout=0.6)

    async def in_task(shard):
        async def take(tx):
            await tx.execute(f"SELECT v FROM {store.table} WHERE v / 100 = {shard.name} ORDER BY v")
            return [row[0] for row in await tx.fetchall()]

        async def hang(events):
            sends.append(events[0] // 100)
            while events[0] > 100 and not recovered.is_set():
                await asyncio.sleep(0.05)

        async def mark(tx, events):
            await tx.execute(f"DELETE FROM {store.table} WHERE v = ANY(%s)", [events])

        if not pools:
            pools.append(weir.sql.AsyncDatabase(lambda: connect_async("psycopg", store.address)))
        await pools[0].deliver(shard, take, hang, mark, 0.1, send_timeout=0.6)

    for tenant in range(1, 9):
        store.plain(store.insert(100 * tenant + 1))
    worker = weir_cluster.start(in_thread if style == "threads" else in_task, store.group, count=9, stop_grace=2)
    try:
        eventually(lambda: len(set(sends)) == 8)
        store.plain(store.insert(1))
        eventually(lambda: 1 not in store.values())
        eventually(lambda: {s.name for s in worker.shards if health_of(s) == "stalled"} == set("12345678"))
        if style == "tasks":
            eventually(lambda: sends.count(1) > 1)  # after the timeout
        weir_cluster.command("group", "barrier", store.group, "b")
        weir_cluster.command("group", "park", store.group, "1")
        eventually(lambda: len(worker.shards) == 8)
    finally:
        recovered.set()
    eventually(lambda: store.values() == [101])


def test_tenants_that_are_slow_inside_transactions_leave_half_of_the_pool(postgres, monkeypatch):
    monkeypatch.setattr("weir._sql.slow.SLOW_AFTER", 0.1)
    monkeypatch.setattr("weir._sql.slow.STALL_AFTER", 0.0)
    monkeypatch.setattr(slow.Work, "waits_until", lambda _: float("inf"))  # as after many slow batches
    db, entered, proceed = weir.sql.Database(postgres.connect, 2), [], threading.Event()
    shards = [postgres.shard(1, name, 0) for name in ("a", "b", "good")]

    def hang_after_a_slow_batch(shard, tx):
        entered.append(shard)
        proceed.wait(0.15 if entered.count(shard) == 1 else 30)
        return 1

    with closing(db), ThreadPoolExecutor() as threads:
        polls = [threads.submit(db.poll, shard, partial(hang_after_a_slow_batch, shard)) for shard in shards[:2]]
        try:
            eventually(lambda: len(entered) == 3 and any(map(waits_for_a_turn, shards)))
            db.run(shards[2], lambda tx: tx.execute(postgres.insert(1)))
            assert len(entered) == 3
            proceed.set()
            eventually(lambda: not any(postgres.group in key for key in slow.records.copy()))
        finally:
            proceed.set()
            for shard in shards:
                shard.stopping.set()
        assert [poll.result() for poll in polls] == [None, None]


def test_a_job_that_overruns_its_period_leaves_the_share_of_jobs_to_others(postgres, monkeypatch):
    monkeypatch.setattr("weir._sql.slow.SLOW_AFTER", 0.1)
    monkeypatch.setattr("weir._sql.fenced.TURN_LENGTH", 0.05)
    db, runs = weir.sql.Database(postgres.connect, 2), []
    shards = [postgres.shard(1, name, 0) for name in ("slow", "good")]

    def job(shard, *_):
        runs.append(shard.name)
        shard.stopping.wait(0.15 if len(runs) == 1 else None)

    def every(shard):
        since = datetime.now(timezone.utc) - timedelta(minutes=1)
        db.every(shard, "job", partial(job, shard), interval=timedelta(seconds=0.2), since=since)

    with closing(db), ThreadPoolExecutor() as threads:
        try:
            threads.submit(every, shards[0])
            eventually(lambda: runs == ["slow", "slow"])
            threads.submit(every, shards[1])
            eventually(lambda: "good" in runs)
        finally:
            for shard in shards:
                shard.stopping.set()


def waits_for_a_turn(shard):
    stall = ownership_of(shard).stall()
    return stall and "have been slow" in stall.detail


def test_two_thousand_idle_tenants_look_once_and_are_woken(postgres):
    """It counts transactions without running them, because the claims would take most of the time."""
    db, waker, takes = weir.sql.AsyncDatabase(lambda: connect_async("psycopg", postgres.address)), weir.sql.Waker(), []
    db._fence._run = lambda shard, function: function(SimpleNamespace(link=SimpleNamespace(execute=str)), shard)
    shards = [postgres.shard(1, f"t{number}", 0) for number in range(2000)]
    for shard in shards:
        ownership_of(shard).tenure = dataclasses.replace(ownership_of(shard).tenure, progress_deadline=1)

    async def take(shard):
        takes.append(shard.name)
        return []

    async def main():
        loops = [asyncio.create_task(db.deliver(shard, take, take, take, 60, wake_on=waker)) for shard in shards]
        while len(takes) < 2000:  # a signal before a shard's first look would cause no second one
            await asyncio.sleep(0.01)
        await asyncio.sleep(1)
        waker.wake(weir.key_hash("t7"))
        while len(takes) <= 2000:
            await asyncio.sleep(0.01)
        for shard in shards:
            shard.stopping.set()
        await asyncio.gather(*loops)

    asyncio.run(asyncio.wait_for(main(), 25))
    assert len(takes) == 2001 and takes.count("t7") == 2
    assert all(ownership_of(shard).progressed_at for shard in shards), "an idle wait counts as sleep"
