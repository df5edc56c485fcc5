"""The write gate, the arrivals of polls, and `once`."""

import asyncio
import os
import signal
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress

import psycopg2
import pytest
from sql_fixtures import ASYNC_KINDS, Store, database, engine_for

import weir
import weir.django
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of, participant_of
from weir._sql import failures, server_run
from weir._sql.block import Block
from weir.testing import eventually

weir.django.allow_unfenced_threads()

on_sqlite = pytest.mark.parametrize("store", ["sqlite3"], indirect=True)


def attempt(shard, name):
    """Makes the shard run a new attempt of a barrier's action."""
    participant_of(shard).action = weir.Barrier(name, ())
    return participant_of(shard).action


def start(cluster, store, handler, **settings):
    worker = cluster.start(handler, store.group, count=1, **settings)
    return eventually(lambda: worker.shards)[0], weir.Client(cluster.config(store.group))


def test_once_commits_once_for_each_name(store):
    shards = store.shard(1, "0"), store.shard(2, "1")
    with pytest.raises(ZeroDivisionError):
        store.db.once(shards[0], attempt(shards[0], "e"), lambda tx: 1 / 0)
    for number, name in enumerate(["e", "E", "é", "'\\ ${group} %s"]):
        for shard in shards:  # the table's primary key would reject a second run
            assert store.db.committed(shard, name) == (shard is shards[1])
            store.db.once(shard, attempt(shard, name), lambda tx: tx.execute(store.insert(number)))
    assert store.values() == [0, 1, 2, 3]


@pytest.mark.parametrize("read_only", [False, True])
def test_an_action_excludes_the_former_owners_of_all_shards(store, read_only):
    """Shard 0 has arrived without a claim, shard 1 was dropped, and shard 4 is newer than the action.

    The dropped shard is the one that has started last.
    """
    former = [store.shard(1, "0", 0), store.shard(6, "1", 0)]
    current = [store.shard(3, "2", 0), store.shard(5, "3", 0), store.shard(7, "4", 0)]
    for value, shard in enumerate(former + current):
        store.write(shard, value)
    barrier = attempt(current[1], "b")
    barrier._record.owners, barrier._record.newest_token = frozenset({3, 4, 5}), 6
    if read_only:
        store.db.run(current[1], lambda tx: None, read_only=True)
    else:
        store.db.once(current[1], barrier, lambda tx: None)
    for shard in former:
        with pytest.raises(weir.NotOwner, match="FENCED"):
            store.write(shard, 9)
    for value, shard in enumerate([*current, store.shard(4, "0", 0)], 5):
        store.write(shard, value)
    assert store.values() == list(range(9))


def test_once_refuses_what_it_would_skip_or_repeat(store):
    shard, other = store.shard(1), weir.sql.Database(store.connect)
    with pytest.raises(weir.WeirError, match="BARRIER_ONCE_MISUSED"):
        store.db.once(shard, weir.Barrier("b", ()), lambda tx: tx.execute(store.insert(0)))
    for _ in range(2):
        barrier = attempt(shard, "b")
        store.db.once(shard, barrier, lambda tx: tx.execute(store.insert(1)))
        with pytest.raises(weir.WeirError, match="BARRIER_ONCE_MISUSED"):
            other.once(shard, barrier, lambda tx: tx.execute(store.insert(2)))
    other.close()
    assert store.values() == [1]


@pytest.mark.parametrize("store", ["psycopg2", "pymysql", "sqlite3"], indirect=True)
def test_the_record_outlasts_a_rollback_of_sqlalchemy_and_django_finds_it(store, alias):
    def write(connection):
        connection.exec_driver_sql(store.insert(0))
        connection.connection.rollback()
        connection.exec_driver_sql(store.insert(1))

    shard, engine = store.shard(1), engine_for(store.driver, store.connect)
    weir.sqlalchemy.Database(engine).once(shard, attempt(shard, "b"), write)
    engine.dispose()
    for name, value in (("b", 2), ("c", 3)):
        weir.django.Database(alias).once(shard, attempt(shard, name), lambda tx: tx.execute(store.insert(value)))
    assert store.values() == [1, 3]


@on_sqlite
def test_once_tells_an_earlier_attempt_from_an_earlier_barrier_of_that_name(store):
    shard, found = store.shard(1), []
    for instance in 7, 7, 8:
        barrier = attempt(shard, "b")
        barrier._record.instance = instance
        store.db.once(shard, barrier, lambda tx: None)
        found.append(barrier._record.has_namesake)
    assert found == [False, False, True]


def test_a_poll_arrives_and_a_repeated_action_commits_once(weir_cluster, store):
    errors = []

    def action(shard, barrier):
        try:
            store.write(shard, 9)
        except weir.WeirError as error:
            errors.append(error.reason)
        store.db.once(shard, barrier, lambda tx: tx.execute(store.insert(int(barrier.arrivals[0].value) + 1)))
        if len(errors) == 1:
            raise weir.sql.CommitUnknown("SHARD_COMMIT_UNKNOWN", "as if")

    def count(shard):
        return store.db.run(shard, lambda tx: str(len(store.values())), read_only=True)

    _, client = start(weir_cluster, store, lambda shard: store.db.poll(shard, lambda tx: 0, interval=600),
                      on_barrier=action, arrival_value=count)
    with client:
        assert [client.request_barrier(name, timeout=30).arrivals[0].value for name in "ab"] == ["0", "1"]
    assert store.values() == [1, 2] and errors == ["BARRIER_ACTION_UNRECORDED"] * 3


@pytest.mark.parametrize("kind", ASYNC_KINDS)
@pytest.mark.parametrize("store", ["psycopg"], indirect=True)
def test_a_consumer_in_a_task_arrives(weir_cluster, store, kind):
    async def main():
        async def nothing(*_):
            pass

        async def value(shard):
            await db.run(shard, nothing, read_only=True)
            return "7"

        async def handler(shard):
            await db.consume(shard, "c", nothing, **events)

        async def action(shard, barrier):
            statement = store.insert(barrier.arrivals[0].value)
            await db.once(shard, barrier, lambda tx: getattr(tx, "exec_driver_sql", tx.execute)(statement))

        config = weir_cluster.config(store.group, count=1, on_barrier=action, arrival_value=value)
        async with database(kind, os.environ["POSTGRES_URL"]) as db, weir.Worker(config, handler) as worker:
            await asyncio.to_thread(eventually, lambda: worker.shards)
            async with weir.AsyncClient(config) as client:
                await client.request_barrier("b", timeout=30)

    events = store.made_up_events()
    asyncio.run(main())
    assert store.values() == [7]


@on_sqlite
def test_an_arrival_waits_for_open_transactions_and_holds_later_ones_back(weir_cluster, store):
    acting, finish = threading.Event(), threading.Event()
    shard, client = start(weir_cluster, store, lambda shard: shard.stopping.wait(),
                          on_barrier=lambda *_: (acting.set(), finish.wait(30)),
                          barrier_committed=lambda *_: finish.is_set())
    with ThreadPoolExecutor() as pool:
        with store.db.transaction(shard) as tx:
            with pytest.raises(RuntimeError, match="inside one of its transactions"):
                shard.arrive("b")
            arrival = pool.submit(shard.arrive, "b", lambda: str(store.values()))
            eventually(lambda: participant_of(shard).gate.is_closed)
            assert not acting.wait(0.5)
            tx.execute(store.insert(1))
        assert acting.wait(30)
        later = pool.submit(store.write, shard, 2)
        assert not wait([later], 0.5).done and store.values() == [1]
        finish.set()
        arrival.result(), later.result()
    with client:
        assert client.wait_barrier("b", timeout=30).arrivals[0].value == "[1]"
    assert store.values() == [1, 2]


@on_sqlite
def test_a_shard_whose_commit_is_unknown_does_not_arrive(weir_cluster, store, monkeypatch):
    def commit(block):
        raise weir.sql.CommitUnknown("SHARD_COMMIT_UNKNOWN", "as if")

    shard, _ = start(weir_cluster, store, lambda shard: shard.stopping.wait())
    monkeypatch.setattr(Block, "commit", commit)
    with pytest.raises(weir.sql.CommitUnknown):
        store.write(shard, 1)
    with pytest.raises(weir.NotOwner, match="may still commit"):
        shard.arrive("b")


@on_sqlite
def test_a_handler_and_its_polls_cannot_both_decide(store):
    shard = store.shard(1)
    assert shard.requested_barrier() is None
    with pytest.raises(RuntimeError, match="arrive=False"):
        store.db.poll(shard, lambda tx: 0)
    store.db.poll(shard, lambda tx: shard.stopping.set() or 3, arrive=False)
    assert shard.load == 3


@on_sqlite
def test_a_barrier_neither_ends_nor_resets_the_wait_of_a_poll(weir_cluster, store):
    polls = []
    _, client = start(weir_cluster, store, lambda shard: store.db.poll(shard, lambda tx: polls.append(1) or 0, 3600))
    with client:
        for name in range(25):
            client.request_barrier(str(name), timeout=30)
    assert len(polls) < 20  # the waits double, so these would take an hour


@on_sqlite
def test_advance_inside_a_transaction_takes_effect_at_its_commit(store):
    shard = store.shard(1)
    reached, other = ownership_of(shard).reached, weir.sql.Database(lambda: sqlite3.connect(":memory:"))
    with pytest.raises(ZeroDivisionError), store.db.transaction(shard):
        shard.advance(90)
        other.run(shard, lambda tx: shard.advance(80))
        raise ZeroDivisionError
    with store.db.transaction(shard):
        shard.advance(7)
        assert reached.number == 0
    assert reached.number == 7
    other.close()


def checkpoint_attempt(shard, name, token):
    """Makes the shard run a new attempt of a checkpoint's action."""
    barrier = participant_of(shard).checkpoint_action = weir.Barrier(name, (), token=token)
    barrier._record.is_checkpoint, barrier._record.is_of_interval = True, name.startswith("interval-")
    barrier._record.instance = int(name.rpartition("-")[2])
    return barrier


def test_once_refuses_a_stale_checkpoint(store):
    shard = store.shard(1)

    def commit(name, token):
        store.db.once(shard, checkpoint_attempt(shard, name, token), lambda tx: tx.execute(store.insert(token)))

    for name, token in [("interval-10", 11), ("interval-10", 12), ("interval-20", 21), ("mine-1", 30), ("mine-1", 31)]:
        commit(name, token)
    for name, token in [("interval-10", 12), ("interval-15", 16), ("interval-25", 26), ("mine-2", 29)]:
        with pytest.raises(weir.WeirError, match="FENCED"):
            commit(name, token)
    assert store.values() == [11, 21, 30]


@pytest.mark.parametrize("store", ["psycopg2", "pymysql"], indirect=True)
def test_once_refuses_arrivals_from_another_run_of_its_server(store, monkeypatch):
    def once(name, token, runs):
        barrier = attempt(shard, name)
        barrier._record.server_runs, barrier._record.newest_token = ((token, runs),), 5
        store.db.once(shard, barrier, lambda tx: tx.execute(store.insert(ord(name))))

    shard = store.shard(1)
    store.write(shard, 0)
    [run] = participant_of(shard).server_runs
    earlier, unrelated = run[:6] + "x" * 10, "x" * 16
    once("a", 1, unrelated + run)
    once("a", 1, earlier)  # it has committed already
    for token in (1, 5):
        with pytest.raises(weir.BarrierCanceled, match="restarted"):
            once("b", token, run + earlier)
    once("c", 6, earlier)  # this owner has started after the refusal, so that is another database
    monkeypatch.setattr(server_run, "read", lambda _: server_run.ServerRun(run, "a run that has just ended"))
    with pytest.raises(weir.WeirError, match="during the action") as ended:
        once("d", 1, run)
    assert failures.classify(ended.value) not in failures.TRANSIENT, "a retry would keep the run that has ended"
    assert store.values() == [0, ord("a"), ord("c")]


@pytest.mark.parametrize("kind", ["barrier", "checkpoint"])
def test_a_crash_before_the_action_cancels_it_and_restarts_the_shards(kind, weir_cluster, tmp_path, monkeypatch):
    def handler(shard):
        store.db.run(shard, lambda tx: None)
        tokens.append(shard.token)
        store.db.poll(shard, lambda tx: 0, 0.1)

    def has_recovered():
        with suppress(psycopg2.Error):
            return store.plain(started) != before

    def action(shard, barrier):
        if len(tokens) == 1 and not has_recovered():
            with closing(store.connect()) as victim:
                os.kill(victim.get_backend_pid(), signal.SIGKILL)
                eventually(has_recovered, timeout=60)
        store.db.once(shard, barrier, lambda tx: tx.execute(store.insert(len(tokens))))

    monkeypatch.setenv("POSTGRES_URL", os.environ["POSTGRES_TO_CRASH_URL"])
    store, tokens, started = Store("psycopg2", tmp_path), [], "SELECT stats_reset FROM pg_stat_bgwriter"
    before = store.plain(started)
    _, client = start(weir_cluster, store, handler, **{f"on_{kind}": action})
    request = getattr(client, f"request_{kind}")
    with pytest.raises(weir.BarrierCanceled, match="restarted.*request it again"):
        request("b", timeout=90)
    assert store.values() == []
    request("b", timeout=90)
    assert store.values() == [2]
