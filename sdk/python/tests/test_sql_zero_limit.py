"""A handler that has leaked its slots keeps polling, but asks for no rows."""

import asyncio
import random
from contextvars import Context
from functools import partial

import pytest
import sqlalchemy
from django.core.handlers.exception import convert_exception_to_response
from sql_fixtures import ASYNC_KINDS, database, health_of

import weir.django  # noqa: F401
from weir._shard import ownership_of
from weir._sql import streak, zero_limit
from weir._sql.limit_clause import has_zero_limit

on_postgres = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
LIMITS = [3] + [0] * 9 + [1]
HEALTH = ["ok"] * 7 + ["warning"] * 3 + ["ok"]


@pytest.fixture
def poll(handler, store, monkeypatch):
    """Polls every 10 s with each limit, and returns the health after each."""
    def poll(query, limits=LIMITS):
        async def handle():
            seen = []
            for limit in limits:
                await query(limit)
                seen.append(health_of(handler.shard))
                await asyncio.sleep(0.001)
                handler.skipped += 10
            return seen

        return handler.run(handle)

    handler.shard = store.shard(1)
    clock = streak.now
    for module in (streak, zero_limit):
        monkeypatch.setattr(module, "now", lambda: clock() + handler.skipped)
    return poll


def search(store, shard, limit):
    mark = "?" if "sqlite3" in store.driver else "%s"
    with store.db.transaction(shard) as cursor:
        cursor.execute(f"SELECT v FROM {store.table} WHERE v > {mark} LIMIT {mark} OFFSET {mark}", (0, limit, 0))
        cursor.execute(f"SELECT v FROM {store.table} WHERE v < 0 LIMIT 100")


def test_each_driver_shows_the_limit(store, handler, poll):
    assert poll(lambda limit: asyncio.to_thread(search, store, handler.shard, limit)) == HEALTH


@on_postgres
@pytest.mark.parametrize("kind", ASYNC_KINDS)
def test_each_async_driver_shows_the_limit(store, handler, poll, kind):
    async def query(limit):
        async with database(kind, store.address) as db, db.transaction(handler.shard) as handle:
            if kind == "asyncpg":
                await handle.fetch("SELECT 1 WHERE 1 > $1 LIMIT $2", 0, limit)
            elif kind == "psycopg":
                await handle.execute("SELECT 1 WHERE true LIMIT %(free)s", {"free": limit})
            else:
                one = sqlalchemy.literal_column("1")
                await handle.execute(sqlalchemy.select(one).where(one > 0).limit(limit))

    assert poll(query) == HEALTH


@on_postgres
@pytest.mark.parametrize("start, health", [(None, HEALTH), (0, ["ok"] * len(LIMITS))])
def test_a_slice_in_django_counts_unless_it_is_a_page(poll, rows, start, health):
    assert poll(lambda limit: asyncio.to_thread(lambda: rows[start:limit])) == health


@on_postgres
@pytest.mark.parametrize("job, warns", [
    ("long row", False), ("busy consumer", False), ("idle consumer", True), ("heartbeat", True), ("short jobs", True),
])
def test_only_a_job_at_work_explains_a_lack_of_slots(store, handler, poll, job, warns):
    async def work():
        await asyncio.sleep(3600)

    async def consume():
        while await items.get():
            await work()

    async def beat():
        while True:
            handler.shard.progress()
            await asyncio.sleep(0)

    async def query(limit):
        if job == "short jobs" and handler.tasks:
            handler.tasks[-1].cancel()
        if limit or job == "short jobs":
            function = consume if "consumer" in job else beat if job == "heartbeat" else work
            handler.tasks.append(asyncio.create_task(function()))
        search(store, handler.shard, limit)

    items = asyncio.Queue()
    if job == "busy consumer":
        items.put_nowait("row")
    assert ("warning" in poll(query, [1, 1] + [0] * 15)) == warns
    if warns:
        assert "the query at test_sql_zero_limit.py:" in ownership_of(handler.shard).report().detail


@on_postgres
def test_a_poller_in_a_job_does_not_excuse_itself(store, handler, poll):
    async def work_for_a_while(limit):
        for _ in range(10):
            await asyncio.to_thread(search, store, handler.shard, limit)
            handler.skipped += 10

    assert poll(lambda limit: asyncio.create_task(work_for_a_while(limit)), [1, 0]) == ["ok", "warning"]


@on_postgres
def test_the_client_of_a_view_may_ask_for_no_rows(store, handler, poll):
    async def request(limit):
        Context().run(view, limit)

    view = convert_exception_to_response(partial(search, store, handler.shard))
    assert set(poll(request)) == {"ok"}
    assert ownership_of(handler.shard).commits == len(LIMITS)


@pytest.mark.parametrize("sql, parameters, expected", [
    ("select 1 where a limit\n0", None, True),
    ("WITH c AS (SELECT 1 WHERE a LIMIT $2::INTEGER) UPDATE t SET b = (SELECT 1 LIMIT 1)", [5, 0], True),
    ("SELECT 'ß' WHERE a LIMIT :Free", {"Free": 0}, True),
    ("SELECT 1 WHERE a LIMIT %(free)s", {"free": 0}, True),
    ("SELECT 1 WHERE a LIMIT 10, 0", None, True),
    ("SELECT 1 WHERE a LIMIT 0, 10", None, False),
    (b"SELECT 1 WHERE a LIMIT $1", [b"\x000"], False),
    ("SELECT 1 WHERE a LIMIT %s", [None], False),
    ("SELECT 1 WHERE a LIMIT %s", None, False),
    (r"UPDATE t SET error = 'limit 0, it\'s over' WHERE a = 'b'", None, False),
    ("SELECT * FROM t LIMIT 0", None, None),
])
def test_forms_of_the_clause(sql, parameters, expected):
    assert has_zero_limit(sql, parameters) is expected


def test_a_malformed_query_is_left_to_the_driver():
    draw = random.Random(1)
    parts = ["LIMIT ", " WHERE ", "$", "0", "9", "?", "%s", "%(", ")s", ":", "a", ",", "'", "\\", "\ud800"]
    parameters = [None, (), [0], {"a": 0}, "text", 1.5, iter([0])]
    results = {has_zero_limit("".join(draw.choices(parts, k=12)), draw.choice(parameters)) for _ in range(5000)}
    assert results == {None, False, True}
