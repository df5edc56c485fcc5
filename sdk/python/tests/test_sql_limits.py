"""No entry point lets the shards of a worker take all connections of the database."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connections, transaction
from sql_fixtures import async_engine_for, connect_async, engine_for

import weir.django
import weir.sql
import weir.sqlalchemy
from weir.testing import eventually

weir.django.allow_unfenced_threads()

CROWD = 20
on_postgres = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)


def concurrent_blocks(store, block, expected, afterwards=lambda: None):
    """Returns how many blocks of a crowd of shards begin while none ends, and the results of `afterwards`."""
    begun, released, finished = [], threading.Event(), threading.Barrier(CROWD, timeout=60)

    def visit(shard):
        with block(shard):
            begun.append(shard)
            released.wait()
        finished.wait()
        return afterwards()

    with ThreadPoolExecutor(CROWD) as threads:
        visits = [threads.submit(visit, store.shard(1, str(n), CROWD)) for n in range(CROWD)]
        try:
            eventually(lambda: len(begun) >= expected)
            time.sleep(0.2)  # for those that should not begin
            running = len(begun)
        finally:
            released.set()
    return running, [visit.result() for visit in visits]


@on_postgres
def test_a_database_has_a_limit(store):
    db = weir.sql.Database(store.connect)
    assert concurrent_blocks(store, db.transaction, 8)[0] == 8
    db.close()


@on_postgres
def test_an_engine_has_the_limit_of_its_pool(store):
    engine = engine_for(store.driver, store.connect)
    assert concurrent_blocks(store, weir.sqlalchemy.Database(engine).transaction, 15)[0] == 15
    engine.dispose()


@on_postgres
@pytest.mark.parametrize(("has_engine", "limit"), [(False, 8), (True, 15)])
def test_awaitable_transactions_have_the_same_limits(store, has_engine, limit):
    async def run():
        engine, begun, released = async_engine_for("asyncpg", store.address), [], asyncio.Event()
        db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))

        async def visit(shard):
            async with used.transaction(shard):
                begun.append(shard)
                await released.wait()

        used = weir.sqlalchemy.AsyncDatabase(engine) if has_engine else db
        visits = asyncio.gather(*(visit(store.shard(1, str(n), CROWD)) for n in range(CROWD)))
        await asyncio.to_thread(eventually, lambda: len(begun) >= limit)
        await asyncio.sleep(0.2)  # for those that should not begin
        running = len(begun)
        released.set()
        await visits
        await db.close()
        await engine.dispose()
        return running

    assert asyncio.run(run()) == limit


@on_postgres
@pytest.mark.parametrize(("setting", "limit"), [({}, 16), ({"WEIR_MAX_CONNECTIONS": 6}, 3)])
def test_django_has_a_limit_without_a_pool(store, alias, setting, limit):
    def close():
        was_open = connections[alias].connection is not None
        connections[alias].close()
        return was_open

    connections.settings[alias].update(setting)
    running, kept = concurrent_blocks(store, lambda shard: weir.django.atomic(shard, alias), limit, close)
    assert (running, sum(kept)) == (limit, limit)


@on_postgres
def test_a_hook_of_django_does_not_wait_for_its_own_turn(store, alias, rows):
    connections.settings[alias]["WEIR_MAX_CONNECTIONS"] = 2
    shard = store.shard(1)
    with weir.django.atomic(shard, alias):
        transaction.on_commit(weir.django.atomic(shard, alias)(lambda: rows.create(v=1)), alias)
    assert store.values() == [1]
