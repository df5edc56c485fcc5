"""The round trips of a fenced transaction on PostgreSQL, and what must remain true without the omitted ones."""

import asyncio
from contextlib import suppress
from urllib.parse import urlsplit

import asyncpg
import psycopg
import psycopg2
import pytest
from link import Link
from sql_fixtures import connect, database

import weir.sql
from weir._sql.sockets import has_input
from weir.testing import eventually

with_both = pytest.mark.parametrize("store", ["psycopg", "psycopg2"], indirect=True)
with_psycopg = pytest.mark.parametrize("store", ["psycopg"], indirect=True)

# Without the fence, a transaction with one statement has three.
ROUND_TRIPS = {"psycopg": 3, "psycopg2": 4, "asyncpg": 5}


def proxied(store):
    url = urlsplit(store.address)
    server = f"{url.hostname}:{url.port}"
    link = Link(server)
    return link, store.address.replace(server, link.address)


@with_both
@pytest.mark.parametrize("autocommit", [False, True])
@pytest.mark.parametrize("read_only", [False, True])
def test_the_number_of_round_trips(store, autocommit, read_only):
    link, address = proxied(store)
    store.db = weir.sql.Database(lambda: connect(store.driver, address, autocommit))
    shard = store.shard(1)
    store.write(shard, 1)
    link.requests = 0
    store.db.run(shard, lambda cursor: cursor.execute("SELECT 1"), read_only=read_only)
    assert link.requests == ROUND_TRIPS[store.driver]


@with_psycopg
@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
def test_the_number_of_round_trips_of_a_task(store, driver):
    async def main():
        opener = asyncpg.connect if driver == "asyncpg" else psycopg.AsyncConnection.connect
        db = weir.sql.AsyncDatabase(lambda: opener(address))
        for _ in range(2):
            link.requests = 0
            await db.run(shard, lambda handle: handle.execute("SELECT 1"))
        assert link.requests == ROUND_TRIPS[driver]
        await db.close()

    link, address = proxied(store)
    shard = store.shard(1)
    asyncio.run(main())


@with_both
def test_a_transaction_has_the_settings_of_its_connection(store):
    def serializable():
        level = psycopg.IsolationLevel.SERIALIZABLE
        connection = store.connect()
        connection.isolation_level = level if store.driver == "psycopg" else level.name
        connection.deferrable = True
        return connection

    store.db = weir.sql.Database(serializable)
    with store.db.transaction(store.shard(1)) as cursor:
        cursor.execute("SELECT current_setting('transaction_isolation'), current_setting('transaction_deferrable')")
        assert cursor.fetchone() == ("serializable", "on")


@with_both
def test_a_caught_error_fails_the_block(store):
    with pytest.raises(weir.sql.RolledBack), store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        with suppress(psycopg.Error, psycopg2.Error):
            cursor.execute(store.insert(1))


@with_both
def test_a_rollback_that_bypasses_the_guard_fails_the_block(store):
    with pytest.raises(weir.sql.RolledBack), store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        type(cursor.connection).__base__.rollback(cursor.connection)


@with_psycopg
def test_a_block_fails_with_a_statement_that_another_task_has_begun(store):
    async def main():
        async with database("psycopg", store.address) as db:
            with pytest.raises(weir.sql.RolledBack):
                async with db.transaction(store.shard(1)) as cursor:
                    late = asyncio.create_task(cursor.execute("SELECT pg_sleep(0.1); SELECT 1 / 0"))
                    await asyncio.sleep(0)
            with pytest.raises(psycopg.DataError):
                await late

    asyncio.run(main())


@with_both
def test_a_session_that_ends_after_its_last_statement_is_retried(store):
    def step(cursor):
        value = next(values)
        cursor.execute(store.insert(value))
        if value == 1:
            store.plain(f"SELECT pg_terminate_backend({cursor.connection.info.backend_pid})")
            eventually(lambda: has_input(cursor.connection.fileno))

    values = iter((1, 2))
    store.db.run(store.shard(1), step)
    assert store.values() == [2]


@with_psycopg
def test_the_hold_without_the_functions_rejects_a_stale_owner(store):
    old = store.shard(1)
    store.write(old, 1)
    store.db._state(old).owner.by_function = False
    store.write(old, 2)
    store.write(store.shard(2), 3)
    with pytest.raises(weir.NotOwner, match="FENCED"):
        store.write(old, 4)
    assert store.values() == [1, 2, 3]
