"""What health says of a handler that catches the errors of its transactions."""

import asyncio
import logging
import queue
from contextlib import closing, suppress

import psycopg
import pytest
from sql_fixtures import connect_async, made_up_shard

import weir.sql
from weir._shard import ownership_of
from weir._sql import failing

on_postgres = pytest.mark.parametrize("store", ["psycopg"], indirect=True)


@pytest.fixture
def no_delay(monkeypatch):
    monkeypatch.setattr(failing, "STREAK_STALL", 0)


@on_postgres
@pytest.mark.parametrize("between, delay, stalled", [
    ("nothing", 0, [4, 5]), ("another commit", 0, [4, 5]), ("progress", 0, [4, 5]), ("nothing", 30, []),
])
def test_a_block_that_keeps_failing_is_a_stall_until_it_commits(store, monkeypatch, between, delay, stalled):
    monkeypatch.setattr(failing, "STREAK_STALL", delay)
    shard, stalls = store.shard(1), {}
    for step in range(10):
        with suppress(KeyError), store.db.transaction(shard):
            shard.load += 1
            if step != 6:
                raise KeyError("plan")
        if between == "progress":
            shard.progress()
        elif between == "another commit":
            store.db.run(shard, lambda _: None)
        if stall := ownership_of(shard).stall():
            stalls[step] = stall
    assert list(stalls) == stalled
    assert all(stall.reason == "SHARD_TX_FAILING" and "plan" in stall.detail for stall in stalls.values())


@on_postgres
@pytest.mark.parametrize("reports_progress", [False, True])
def test_progress_excuses_a_block_that_finds_nothing(store, no_delay, reports_progress):
    shard = store.shard(1)
    for _ in range(6):
        with suppress(queue.Empty), store.db.transaction(shard):
            queue.Queue().get_nowait()
        if reports_progress:
            shard.progress()
    assert bool(ownership_of(shard).stall()) != reports_progress


def fail_and_log():
    try:
        raise ValueError("bad event")
    except ValueError:
        logging.getLogger("app").error("skipped")


def run_steps(store, shard, steps):
    def execute(name):
        condition = {"write": "v < 0", "mark": "v < -1", "claim": "v < -2"}.get(name)
        cursor.execute(f"UPDATE {store.table} SET v = v WHERE {condition}" if condition else "SELECT 1")

    with store.db.transaction(shard) as cursor:
        for step in steps.split():
            level, _, inside = step.partition(":")
            if step == "gathered":
                logging.getLogger("app").error("skipped: %s", ValueError("bad event"))
            elif level in ("error", "warning", "info"):
                try:
                    raise ValueError("bad event")
                except ValueError:
                    logging.getLogger("app").log(logging.getLevelName(level.upper()), "skipped")
                    if inside:
                        execute(inside)
            else:
                execute(step)


@pytest.mark.parametrize("steps, is_stalled", [
    ("read error", True), ("read warning", True), ("read info", False), ("read info:mark", True),
    ("read warning write", False), ("read warning:read", False), ("read error:read", True),
    ("write error", False), ("write error write error", False), ("claim error mark claim error mark", True),
    ("read error mark", True), ("read gathered mark gathered mark", True), ("read gathered mark write write", False),
    ("read write error write", False), ("read gathered gathered write mark", False),
])
def test_an_error_that_a_block_only_logs_is_a_stall(store, no_delay, caplog, steps, is_stalled):
    caplog.set_level(logging.INFO)
    shard = store.shard(1)
    for _ in range(5):
        run_steps(store, shard, steps)
    assert bool(ownership_of(shard).stall()) == is_stalled
    assert len(caplog.messages) >= 5


@on_postgres
@pytest.mark.parametrize("blocks, is_stalled", [
    ("f." * 12, True), ("f." * 11, False), ("F." * 5, True), ("f." * 12 + "w", False), ("f.w" * 20, False),
    ("f" * 12 + ".", False), ("f" * 12 + ".f.", True),
])
@pytest.mark.parametrize("search", ["read", "claim"])
def test_empty_polls_do_not_hide_that_every_row_fails(store, no_delay, monkeypatch, search, blocks, is_stalled):
    monkeypatch.setattr(failing, "QUIET", 0)
    shard = store.shard(1)
    for block in blocks:
        run_steps(store, shard, search + {".": "", "f": " error:mark", "F": " error:mark" * 3, "w": " write"}[block])
    assert bool(ownership_of(shard).stall()) == is_stalled


@on_postgres
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_a_logged_error_counts_only_for_the_block_of_its_task(store, no_delay, driver):
    async def handle(db, shard, logs):
        for _ in range(5):
            async with db.transaction(shard):
                await asyncio.sleep(0.02)
                if logs:
                    fail_and_log()
        return bool(ownership_of(shard).stall())

    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async(driver, store.address))
        shards = store.shard(1), made_up_shard(store.group, 2, name="1")
        assert await asyncio.gather(handle(db, shards[0], True), handle(db, shards[1], False)) == [True, False]
        await db.close()

    asyncio.run(main())


@on_postgres
def test_failures_add_up_although_each_call_has_a_new_database(store, no_delay):
    shard = store.shard(1)
    for step in range(6):
        assert bool(ownership_of(shard).stall()) == (step == 5)
        db = weir.sql.Database(lambda: psycopg.connect(store.address))
        with closing(db), suppress(ZeroDivisionError):
            db.run(shard, lambda _: 1 / (step == 5))
    assert not ownership_of(shard).stall()


@pytest.mark.parametrize("load", [0, 1])
def test_load_excuses_an_optional_database(no_delay, load):
    shard = made_up_shard("g", 1)
    for _ in range(5):
        failing.Attempt(shard, "a query", None).failed(OSError(), may_be_optional=True)
        shard.load += load
    assert bool(ownership_of(shard).stall()) != bool(load)


def test_an_outage_lasts_between_hourly_calls(monkeypatch):
    shard, began, outage = made_up_shard("g", 1), failing.now(), failing.Outage()
    for minutes_ago in (119, 59, 58.9):
        monkeypatch.setattr(failing, "now", lambda: began - 60 * minutes_ago)
        outage.note_failure(shard, psycopg.OperationalError("refused"), failing.now(), has_run=False)
    assert "refused" in ownership_of(shard).stall().detail


def test_an_hourly_job_is_a_stall_between_its_failures(monkeypatch):
    shard, began = made_up_shard("g", 1), failing.now()
    for minutes_ago in range(299, 0, -60):
        monkeypatch.setattr(failing, "now", lambda: began - 60 * minutes_ago)
        failing.Attempt(shard, "a job", None).failed(ValueError("bad\n  event\n"))
    assert ownership_of(shard).stall().detail.endswith("ValueError: bad | event")


@pytest.mark.parametrize("case, then, is_stalled", [
    ("duplicate", "nothing", True), ("duplicate", "write", False), ("duplicate", "progress", False),
    ("missing column", "write", True), ("missing column", "progress", True),
])
def test_a_commit_after_a_caught_error_is_no_work_by_itself(store, no_delay, case, then, is_stalled):
    shard = store.shard(1)
    for step in range(6):
        with store.db.transaction(shard) as cursor:
            cursor.execute("SAVEPOINT s")
            try:
                cursor.execute(store.insert(99) if case == "duplicate" else f"UPDATE {store.table} SET absent = 1")
            except Exception:
                cursor.execute("rollback to savepoint s")
            cursor.execute(store.insert(step) if then == "write" else "SELECT 1")
        if then == "progress":
            shard.progress()
    assert bool(ownership_of(shard).stall()) == is_stalled


@on_postgres
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_awaitable_blocks_are_told_apart_and_their_caught_errors_count(store, no_delay, driver):
    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async(driver, store.address))
        for _ in range(5):
            async with db.transaction(shard) as handle:
                await handle.execute("SAVEPOINT s")
                with suppress(Exception):
                    await handle.execute("SELECT absent")
                await handle.execute("ROLLBACK TO s")
            async with db.transaction(shard):
                pass
        await db.close()

    shard = store.shard(1)
    asyncio.run(main())
    assert "absent" in ownership_of(shard).stall().detail


@on_postgres
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_a_block_that_records_the_error_of_another_has_not_failed(store, no_delay, driver):
    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async(driver, store.address))
        for value in range(5):
            try:
                raise ValueError("bad event")
            except ValueError:
                async with db.transaction(shard) as handle:
                    await handle.execute(store.insert(value))
        await db.close()

    shard = store.shard(1)
    asyncio.run(main())
    assert not ownership_of(shard).stall()


@on_postgres
def test_a_poll_goes_through_run_and_its_items_end_a_streak(store, no_delay):
    class Counting(weir.sql.Database):
        def run(self, *args):
            runs.append(None)
            return super().run(*args)

    def step(cursor):
        assert runs
        cursor.execute("SELECT 1")
        if len(runs) % 2:
            fail_and_log()
            cursor.execute(store.insert(len(runs)))
        if len(runs) == 30:
            shard.stopping.set()
        return 1

    shard, runs = store.shard(1), []
    with closing(Counting(lambda: psycopg.connect(store.address))) as db:
        db.poll(shard, step)
    assert not ownership_of(shard).stall()
