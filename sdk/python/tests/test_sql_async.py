"""Awaitable transactions. The cases with a paused owner are in shards/shardsql/cases_test.go."""

import asyncio
import functools
import itertools
import socket
import types
from collections import Counter
from contextlib import suppress
from urllib.parse import urlsplit

import pytest
import sqlalchemy.orm
from link import Link
from sql_fixtures import ENGINES, ASYNC_KINDS, async_engine_for, connect_async, database, engine_for
from sqlalchemy.ext.asyncio import AsyncSession

import weir
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of
from weir._sql import failing
from weir.testing import eventually

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
every_kind = pytest.mark.parametrize("kind", ASYNC_KINDS)


def in_loop(test):
    @functools.wraps(test)
    def run(**fixtures):
        asyncio.run(asyncio.wait_for(test(**fixtures), 120))

    return run


async def execute(handle, statement):
    await handle.execute(sqlalchemy.text(statement) if hasattr(handle, "run_sync") else statement)


def writer(store, value):
    return lambda handle: execute(handle, store.insert(value))


@types.coroutine
def at_each_await(coroutine, action):
    """Runs a coroutine, and calls `action` whenever that suspends."""
    resume = functools.partial(coroutine.send, None)
    while True:
        try:
            awaited = resume()
        except StopIteration:
            return
        action()
        try:
            resume = functools.partial(coroutine.send, (yield awaited))
        except BaseException as error:
            resume = functools.partial(coroutine.throw, error)


@pytest.mark.parametrize("kind, explicit", [(kind, False) for kind in ASYNC_KINDS] + [(kind, True) for kind in ENGINES])
@pytest.mark.parametrize("times", [1, 2], ids=["once", "also during the cleanup"])
@in_loop
async def test_a_cancellation_at_every_await(store, kind, explicit, times):
    async def work(shard):
        async with getattr(db, "session", db.transaction)(shard) as handle:
            if explicit:
                await execute(handle, store.insert(point))
                await handle.rollback()
            await execute(handle, store.insert(point))
            await asyncio.sleep(0)
            await execute(handle, store.insert(-point))
            finished.add(point)
            if explicit:
                await handle.commit()

    async def cancelled_work(shard):
        def count():
            if point <= next(awaits) < point + times:
                asyncio.current_task().cancel()

        await at_each_await(work(shard), count)

    def values(cursor):
        cursor.execute(f"LOCK {store.table}; SELECT v FROM {store.table} WHERE abs(v) = {point} ORDER BY v")
        return [v for v, in cursor]

    finished = set()
    store.write(store.shard(1), 0)
    async with database(kind, store.address, explicit_commits=explicit) as db:
        await db.run(store.shard(1), lambda handle: execute(handle, "SELECT 1"))
        for point in itertools.count(1):
            shard, awaits = store.shard(2 * point), itertools.count(1)
            if times > 1:  # a claim has many awaits, and no rollback
                await db.failsafe(600).claim(shard)
            task = asyncio.create_task(cancelled_work(shard))
            await asyncio.wait([task])
            if next(awaits) <= point:
                task.result()
                break
            assert task.cancelled(), (point, task.exception())
            assert ownership_of(shard).calls.count == 0
            async with db.transaction(shard) as handle:  # it would commit what the cancelled one has left
                await execute(handle, "SELECT 1")
            written = await asyncio.to_thread(store.db.run, store.shard(2 * point + 1), values)
            assert written == [] or (written == [-point, point] and point in finished)
            with pytest.raises(weir.NotOwner):
                await db.run(shard, writer(store, 1000))
    assert point > 2 and point in store.values()


@every_kind
@in_loop
async def test_a_task_that_outlives_its_block_joins_no_other(store, kind):
    async def late(connection):
        await resume.wait()
        await execute(connection, store.insert(1))

    resume = asyncio.Event()
    async with database(kind, store.address) as db:
        async with db.transaction(store.shard(1)) as handle:
            stray = asyncio.create_task(late(handle.connection if kind == "psycopg" else handle))
        async with db.transaction(store.shard(2, "1")) as handle:
            resume.set()
            with pytest.raises(Exception, match="SHARD_TX_ENDED|closed"):
                await stray
            await asyncio.create_task(execute(handle, store.insert(2)))
    assert store.values() == [2]


@every_kind
@in_loop
async def test_a_consumer_survives_a_lost_connection(store, kind):
    shard, starts = store.shard(1), []

    async def batch(handle, cursor):
        starts.append(cursor.after.id)
        cursor.take(0, (0, cursor.after.id + 1))
        await execute(handle, store.insert(cursor.after.id + 1))
        if len(starts) == 2:
            await execute(handle, "SELECT pg_terminate_backend(pg_backend_pid())")
        if len(starts) == 3:
            shard.stopping.set()

    async with database(kind, store.address) as db:
        await db.consume(shard, "c", batch, **store.made_up_events())
    assert (starts, store.values(), shard.load) == ([0, 1, 1], [1, 2], 2)


@in_loop
async def test_a_refused_connection_is_retried(store):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        addresses = iter([f"postgresql://app@127.0.0.1:{unused.getsockname()[1]}/app", store.address])
        db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", next(addresses)))
        await db.run(store.shard(1), writer(store, 1))
    await db.close()
    assert store.values() == [1]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_a_session_has_checkpoints_listeners_and_the_engines_isolation(store, kind):
    class Row(sqlalchemy.orm.declarative_base()):
        __tablename__ = store.table
        v = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)

    heard = []
    options = {"isolation_level": "SERIALIZABLE", "pool_pre_ping": True}
    async with database(kind, store.address, explicit_commits=False, **options) as db:
        async with db.session(store.shard(1)) as session:
            sqlalchemy.event.listen(session.sync_session, "after_commit", lambda _: heard.append(store.values()))
            assert await session.scalar(sqlalchemy.text("SHOW transaction_isolation")) == "serializable"
            session.add(Row(v=1))
            await session.commit()
            await execute(session, store.insert(2))
            await session.rollback()
            with pytest.raises(sqlalchemy.exc.IntegrityError):
                async with session.begin_nested():
                    await execute(session, store.insert(1))
            assert [v async for v, in await session.stream(sqlalchemy.select(Row.v))] == [1]
            session.add(Row(v=3))
            assert store.values() == []
        async with session.bind.engine.connect() as plain:
            await execute(plain, store.insert(4))
            await plain.commit()
            await execute(plain, store.insert(5))
    assert (heard[0], store.values()) == ([1, 3], [1, 3, 4])


@in_loop
async def test_a_function_of_the_wrong_kind_raises(store):
    async def step(*_):
        pass

    shard = store.shard(1)
    for mistake in (
        lambda: store.db.run(shard, step),
        lambda: store.db.poll(shard, lambda cursor: step(cursor.execute(store.insert(1)))),
        lambda: store.db.consume(shard, "c", step, **store.made_up_events()),
        lambda: weir.sql.Database(lambda: connect_async("asyncpg", store.address)).run(shard, print),
        lambda: weir.sqlalchemy.Database(async_engine_for("asyncpg", store.address)),
        lambda: weir.sqlalchemy.AsyncDatabase(engine_for("psycopg2", store.connect)),
    ):
        with pytest.raises(TypeError, match="Database"):
            mistake()
    async with database("asyncpg", store.address) as db:
        with pytest.raises(TypeError, match="async def"):
            await db.run(shard, lambda _: 0)
    assert store.values() == []


@every_kind
@in_loop
async def test_failsafe_mode_claims_and_confirms(store, kind):
    async with database(kind, store.address) as db:
        failsafe, shard = db.failsafe(600), store.shard(1)
        await failsafe.claim(shard)
        assert await asyncio.to_thread(failsafe.confirm, shard)
        store.write(store.shard(2), 1)
        assert not await asyncio.to_thread(failsafe.confirm, shard)


@in_loop
async def test_a_stop_lets_the_open_transaction_commit_and_begins_no_other(store, weir_cluster):
    begun = []

    async def handle(shard):
        while True:
            async with db.transaction(shard) as connection:
                begun.append(shard)
                await asyncio.to_thread(shard.stopping.wait)
                await execute(connection, store.insert(len(begun)))

    async with database("asyncpg", store.address) as db:
        async with weir.Worker(weir_cluster.config(store.group, count=1, failsafe=db.failsafe(600)), handle):
            await asyncio.to_thread(eventually, lambda: begun)
    assert (len(begun), store.values()) == (1, [1])


@in_loop
async def test_500_busy_shards_share_10_connections_evenly(store):
    shards = [store.shard(1, str(n), 500) for n in range(500)]
    sessions = Counter()

    async def step(connection):
        sessions[connection.get_server_pid()] += 1
        if sessions.total() == 5 * len(shards):
            for shard in shards:
                shard.stopping.set()
        return 1

    store.write(shards[0], 1)
    async with database("asyncpg", store.address, size=10) as db:
        await asyncio.gather(*(db.poll(shard, step) for shard in shards))
    assert len(sessions) == 10
    assert min(shard.load for shard in shards) >= 2


@every_kind
@in_loop
async def test_repeated_timeouts_are_a_stall_and_leave_no_statement_running(store, kind, monkeypatch):
    def running():
        return store.plain(f"SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query = '{slow}'")

    monkeypatch.setattr(failing, "OUTAGE_STALL", 0)
    shard, slow = store.shard(1), f"SELECT pg_sleep(60) AS {store.table}"
    async with database(kind, store.address) as db:
        for _ in range(2):
            assert ownership_of(shard).stall() is None
            task = asyncio.create_task(db.run(shard, lambda handle: execute(handle, slow)))
            await asyncio.to_thread(eventually, running)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(task, 0)
            await asyncio.to_thread(eventually, lambda: not running(), timeout=10)
        assert "time out" in ownership_of(shard).stall().detail
        await db.run(shard, writer(store, 1))
        assert ownership_of(shard).stall() is None


@pytest.mark.skipif(not hasattr(asyncio, "TaskGroup"), reason="Python has no task groups")
@in_loop
async def test_a_conflict_in_a_task_group_is_retried(store):
    statements = iter(["DO $$ BEGIN RAISE serialization_failure; END $$", store.insert(1)])

    async def step(connection):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(connection.execute(next(statements)))

    async with database("asyncpg", store.address) as db:
        await db.run(store.shard(1), step)
    assert store.values() == [1]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_an_error_that_leaves_a_session_discards_only_its_work(store, kind):
    shard = store.shard(1)
    async with database(kind, store.address, explicit_commits=False) as db, db.transaction(shard) as connection:
        for value in range(1, 5):
            with suppress(ZeroDivisionError):
                async with AsyncSession(bind=connection) as session:
                    await execute(session, store.insert(value))
                    assert 1 / (value % 2)
            await execute(connection, store.insert(10 + value))
    assert store.values() == [1, 3, 11, 12, 13, 14]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_a_session_keeps_what_it_writes_while_an_error_is_handled(store, kind):
    async def handle(value):
        async with AsyncSession(bind=connection) as session:
            await execute(session, store.insert(value))
            assert 1 / (value % 2)
            await session.commit()

    shard = store.shard(1)
    async with database(kind, store.address, explicit_commits=False) as db, db.transaction(shard) as connection:
        for value in range(2, 5):
            try:
                await handle(value)
            except ZeroDivisionError:
                async with AsyncSession(bind=connection) as only_flushing:
                    await execute(only_flushing, store.insert(10 + value))
    assert store.values() == [3, 12, 14]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_concurrent_sessions_fail_their_block_even_if_the_error_is_caught(store, kind):
    async def handle(value):
        async with AsyncSession(bind=connection) as session:
            await execute(session, store.insert(value))
            await session.commit()

    with pytest.raises(weir.sql.RolledBack, match="at the same time"):
        async with database(kind, store.address) as db, db.transaction(store.shard(1)) as connection:
            await execute(connection, store.insert(1))
            await asyncio.gather(handle(2), handle(3), return_exceptions=True)
    assert store.values() == []


@pytest.mark.parametrize("kind", ENGINES)
@pytest.mark.parametrize("explicit, stored", [(True, [1, 3]), (False, [1, 2, 3, 4])])
@in_loop
async def test_a_skipped_commit_raises_unless_the_block_is_meant_to_commit(store, kind, explicit, stored):
    async def deliver(session, value):
        await execute(session, store.insert(value))
        if value % 2:
            await session.commit()

    def outcome(value):
        is_clear = not explicit or value % 2
        return suppress() if is_clear else pytest.raises(weir.sql.RolledBack, match=r"await session.commit\(\)")

    shard = store.shard(1)
    async with database(kind, store.address, explicit_commits=explicit) as db:
        for value in (1, 2, 5):
            with outcome(value):
                async with db.session(shard) as session:
                    await deliver(session, value)
            with outcome(value):
                async with db.transaction(shard) as connection, AsyncSession(bind=connection) as session:
                    await deliver(session, value + 2)
    assert store.values() == [*stored, 5, 7]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_by_default_a_commit_that_has_returned_stays(store, kind):
    engine = async_engine_for(kind.split()[0], store.address)
    db, shard = weir.sqlalchemy.AsyncDatabase(engine), store.shard(1)
    with pytest.raises(KeyError):
        async with db.session(shard) as session:
            await execute(session, store.insert(1))
            await session.commit()
            await execute(session, store.insert(2))
            raise KeyError
    with pytest.raises(weir.sql.RolledBack, match="remove that call"):
        async with db.transaction(shard) as connection:
            await execute(connection, store.insert(3))
            await connection.commit()
    await engine.dispose()
    assert store.values() == [1]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_a_session_continues_after_a_rejected_commit_until_it_is_fenced(store, kind):
    async with database(kind, store.address) as db:
        with pytest.raises(weir.NotOwner):
            async with db.session(store.shard(1)) as session:
                await execute(session, "CREATE TEMP TABLE t (v int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
                await execute(session, "INSERT INTO t VALUES (1), (1)")
                with pytest.raises(sqlalchemy.exc.IntegrityError):
                    await session.commit()
                await session.rollback()
                await execute(session, store.insert(1))
                await session.commit()
                store.write(store.shard(2), 2)
                await execute(session, store.insert(3))
                await session.commit()
    assert store.values() == [1, 2]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_a_session_can_record_the_timeout_of_its_query(store, kind):
    async with database(kind, store.address) as db, db.session(store.shard(1)) as session:
        for value in (1, 2):
            await execute(session, store.insert(-value))
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(execute(session, "SELECT pg_sleep(3)"), 0.1)
            await session.rollback()
            await execute(session, store.insert(value))
            await session.commit()
    assert store.values() == [1, 2]


@pytest.mark.parametrize("kind", ENGINES)
@in_loop
async def test_a_session_that_reconnects_in_a_child_task_continues_in_its_parent(store, kind):
    async with database(kind, store.address) as db, db.session(store.shard(1)) as session:
        for value in (1, 2):
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(execute(session, "SELECT pg_sleep(3)"), 0.1)
            await session.rollback()
            await asyncio.create_task(execute(session, store.insert(value)))
            await execute(session, store.insert(-value))
            await session.commit()
    assert store.values() == [-2, -1, 1, 2]


@pytest.mark.parametrize("kind", ENGINES)
@pytest.mark.parametrize("statement", ["SET LOCAL app.tenant = 'a'", "CREATE TEMP TABLE t ON COMMIT DROP AS SELECT 1"])
@in_loop
async def test_local_state_that_outlives_a_commit_fails_the_block(store, kind, statement):
    async with database(kind, store.address) as db:
        with pytest.raises(weir.sql.RolledBack, match="only sets a savepoint"):
            async with db.transaction(store.shard(1)) as connection, AsyncSession(bind=connection) as session:
                for each in (statement, store.insert(1)):
                    await execute(session, each)
                    await session.commit()
    assert store.values() == []


@every_kind
@in_loop
async def test_one_connection_that_does_not_respond_replaces_the_idle_ones(store, kind):
    async def pause(_):
        await asyncio.sleep(0.1)

    url = urlsplit(store.address)
    server = f"{url.hostname}:{url.port}"
    link, shard = Link(server), store.shard(1)
    async with database(kind, store.address.replace(server, link.address), size=2) as db:
        await db.run(shard, pause)
        await asyncio.gather(db.run(shard, pause), db.run(shard, pause))
        link.dropped = link.connections
        assert link.dropped == 2
        call = asyncio.create_task(db.run(shard, writer(store, 0)))
        await asyncio.sleep(0.2)
        if "asyncpg" in kind:  # psycopg can hold the interpreter's lock while it cancels, which would block the proxy
            call.cancel()
        shard.stopping.set()
        ownership_of(shard).calls.wind_down(0)
        await asyncio.gather(call, return_exceptions=True)
        await asyncio.wait_for(db.run(store.shard(2), writer(store, 1)), 10)
    link.listener.close()
    assert store.values() == [1]
