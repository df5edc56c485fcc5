"""What health says of a handler that catches the errors of its transactions."""

import asyncio
import itertools
import logging
import queue
from contextlib import closing, nullcontext, suppress
from functools import partial

import psycopg
import pytest
from sql_fixtures import connect_async, health_of, made_up_shard

import weir.sql
from weir._shard import ownership_of
from weir._sql import balance, failing, streak
from weir.testing import eventually

on_postgres = pytest.mark.parametrize("store", ["psycopg"], indirect=True)


@pytest.fixture
def no_delay(monkeypatch):
    monkeypatch.setattr(streak, "STREAK_STALL", 0)


@pytest.fixture
def no_row_is_given_up(monkeypatch):
    """Scripted errors are in branches that any write could bypass. test_sql_giving_up.py covers what that changes."""
    monkeypatch.setattr(balance, "FAILURE_WEIGHT", 0)


@on_postgres
@pytest.mark.parametrize("between, delay, stalled", [
    ("nothing", 0, [4, 5]), ("progress", 0, [4, 5]), ("nothing", 30, []),
])
def test_a_block_that_keeps_failing_is_a_stall_until_it_commits(store, monkeypatch, between, delay, stalled):
    monkeypatch.setattr(streak, "STREAK_STALL", delay)
    shard, stalls = store.shard(1), {}
    for step in range(10):
        with suppress(KeyError), store.db.transaction(shard):
            shard.load += 1
            if step != 6:
                raise KeyError("plan")
        if between == "progress":
            shard.progress()
        if stall := ownership_of(shard).report():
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
    assert bool(ownership_of(shard).report()) != reports_progress


def fail_and_log():
    try:
        raise ValueError("bad event")
    except ValueError:
        logging.getLogger("app").error("skipped")


def run_steps(store, shard, steps):
    """Parentheses enclose a savepoint, which "undo" ends instead. What follows a colon is in the `except` clause."""
    def savepoint():
        savepoints.append(f"s{len(savepoints)}")
        cursor.execute(f"SAVEPOINT {savepoints[-1]}")

    def catch(level, reactions):
        try:
            raise ValueError("bad event")
        except ValueError:
            logging.getLogger("app").log(logging.getLevelName(level.upper()), "skipped")
            for reaction in reactions:
                actions[reaction]()

    savepoints, save = [], f"UPDATE {store.table} SET v = v WHERE v < 0"
    actions = {
        "read": lambda: cursor.execute(f"SELECT count(*) FROM {store.table}"),
        "nothing": lambda: cursor.execute(f"SELECT v FROM {store.table} WHERE v < 0"),
        "claim": lambda: cursor.execute(save),  # as in Django, only the line tells these three apart
        "write": lambda: cursor.execute(save),
        "mark": lambda: cursor.execute(save),
        "bulk": lambda: cursor.execute(f"INSERT INTO {store.table} VALUES (%d), (%d), (%d)" % tuple(three_values())),
        "gathered": lambda: logging.getLogger("app").error("skipped: %s", ValueError("bad event")),
        "optional": weir.sql.optional_step()(fail_and_log),
        "success": lambda: weir.sql.note_success(shard),
        "(": savepoint,
        ")": lambda: cursor.execute(f"RELEASE SAVEPOINT {savepoints.pop()}"),
        "undo": lambda: cursor.execute(f"ROLLBACK TO SAVEPOINT {savepoints.pop()}"),
    }
    with store.db.transaction(shard) as cursor:
        for step in steps.split():
            name, *reactions = step.split(":")
            actions.get(name, partial(catch, name, reactions))()  # one call, so that no step looks like a loop's pass


def three_values(counter=itertools.count()):
    return list(itertools.islice(counter, 3))


BLOCKS = {
    "stalled": [
        "read error", "read info:mark", "read error:read", "( write info:undo:mark", "( write undo error",
        "( ( write ) ( write info:undo:undo", "optional error",
    ],
    "warning": [
        "read warning", "read warning mark", "write error", "write error write error", "read error mark",
        "claim error mark claim error mark", "claim claim error", "bulk error:mark", "gathered mark gathered mark",
        "gathered gathered gathered bulk", "( write info:undo mark mark", "( write undo error bulk",
        "error write write", "warning error bulk", "claim claim claim error error", "gathered gathered bulk",
        "( write undo error ( write undo error bulk",
    ],
    "ok": [
        "read info", "read warning:read", "gathered success gathered bulk", "success error",
        "( write ) ( write info:undo", "( write undo error ( write )", "write optional",
    ],
}


@pytest.mark.usefixtures("no_row_is_given_up")
def test_a_caught_error_counts_unless_other_rows_succeed(store, no_delay, caplog):
    caplog.set_level(logging.INFO)
    wanted = {steps: health for health, blocks in BLOCKS.items() for steps in blocks}
    found = {}
    for token, steps in enumerate(wanted, 1):
        shard = store.shard(token)
        for _ in range(5):
            run_steps(store, shard, steps)
        found[steps] = health_of(shard)
    assert found == wanted
    assert len(caplog.messages) >= 5 * len(wanted)


@on_postgres
def test_a_warning_hides_no_stall(store, no_delay):
    shard, seen = store.shard(1), []
    for steps in ["write error"] * 6 + ["read error"] * 5 + ["write error"]:
        run_steps(store, shard, steps)
        seen.append(health_of(shard))
    assert seen == ["ok"] * 4 + ["warning"] * 6 + ["stalled", "warning"]
    ownership_of(shard).set_stall("later", "HANDLER_STUCK", "", failing.now())
    assert ownership_of(shard).report().reason == "HANDLER_STUCK"


@on_postgres
def test_a_warning_reaches_the_leader(store, no_delay, weir_cluster):
    def handle(shard):
        while not shard.stopping.wait(0.02):
            run_steps(store, shard, "write error")

    worker = weir_cluster.start(handle, store.group, count=1)
    assert weir_cluster.owner(store.group, "0") is worker
    eventually(lambda: "SHARD_ERRORS_CAUGHT" in str(weir_cluster.command("group", "get", store.group)))
    assert weir_cluster.command("group", "get", store.group)["health"] == "degraded"
    assert [value for (name, _), value in worker.metrics().items() if name.endswith("working_shards")] == [1]


@on_postgres
@pytest.mark.parametrize("encloses", ["nothing", "step", "block"])
def test_an_error_that_leaves_an_optional_step_does_not_count(store, no_delay, encloses):
    def around(part):
        return weir.sql.optional_step() if part == encloses else nullcontext()

    shard = store.shard(1)
    for _ in range(5):
        with suppress(KeyError), around("block"), store.db.transaction(shard):
            try:
                with around("step"):
                    raise KeyError("cache")
            except KeyError:
                logging.exception("skipped")
                if encloses == "block":
                    raise
    assert health_of(shard) == ("stalled" if encloses == "nothing" else "ok")


@on_postgres
@pytest.mark.parametrize("errors, health", [(1, "warning"), (2, "warning"), (3, "stalled")])
def test_a_poll_with_more_items_than_errors_may_be_working(store, no_delay, errors, health):
    def step(_):
        seen.append(health_of(shard))
        for _ in range(errors):
            fail_and_log()
        if len(seen) == 6:
            shard.stopping.set()
        return 3

    shard, seen = store.shard(1), []
    store.db.poll(shard, step)
    assert seen[-1] == health


@on_postgres
@pytest.mark.parametrize("failures, delay, health", [(11, 300, "ok"), (12, 300, "stalled"), (5, 0, "stalled")])
def test_retries_of_one_row_between_commits_are_no_stall(store, no_delay, monkeypatch, failures, delay, health):
    monkeypatch.setattr(streak, "SPARSE_STALL", delay)
    shard = store.shard(1)
    for _ in range(failures):
        with suppress(KeyError), store.db.transaction(shard):
            raise KeyError("plan")
        store.db.run(shard, lambda _: None)
    assert health_of(shard) == health


@on_postgres
@pytest.mark.parametrize("blocks, health", [
    ("f." * 12, "warning"), ("f." * 11, "ok"), ("F." * 5, "stalled"), ("f." * 12 + "w", "ok"), ("f.w" * 20, "ok"),
    ("f" * 12 + ".", "ok"), ("f" * 12 + ".f.", "warning"),
])
@pytest.mark.parametrize("search", ["read", "claim"])
@pytest.mark.usefixtures("no_row_is_given_up")
def test_empty_polls_do_not_hide_that_every_row_fails(store, no_delay, monkeypatch, search, blocks, health):
    monkeypatch.setattr(failing, "QUIET", 0)
    shard = store.shard(1)
    for block in blocks:
        run_steps(store, shard, search + {".": "", "f": " error:mark", "F": " error:mark" * 3, "w": " write"}[block])
    assert health_of(shard) == ("warning" if (search, health) == ("claim", "stalled") else health)


@on_postgres
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_a_logged_error_counts_only_for_the_block_of_its_task(store, no_delay, driver):
    async def handle(db, shard, logs):
        for _ in range(5):
            async with db.transaction(shard):
                await asyncio.sleep(0.02)
                if logs:
                    fail_and_log()
        return bool(ownership_of(shard).report())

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
        assert bool(ownership_of(shard).report()) == (step == 5)
        db = weir.sql.Database(lambda: psycopg.connect(store.address))
        with closing(db), suppress(ZeroDivisionError):
            db.run(shard, lambda _: 1 / (step == 5))
    assert not ownership_of(shard).report()


@pytest.mark.parametrize("load", [0, 1])
def test_load_excuses_an_optional_database(no_delay, load):
    shard = made_up_shard("g", 1)
    for _ in range(5):
        failing.Attempt(shard, "a query", None).failed(OSError(), may_be_optional=True)
        shard.load += load
    assert bool(ownership_of(shard).report()) != bool(load)


def test_an_outage_lasts_between_hourly_calls(monkeypatch):
    shard, began, outage = made_up_shard("g", 1), failing.now(), failing.Outage()
    for minutes_ago in (119, 59, 58.9):
        for module in (failing, streak):
            monkeypatch.setattr(module, "now", lambda: began - 60 * minutes_ago)
        outage.note_failure(shard, psycopg.OperationalError("refused"), failing.now(), has_run=False)
    assert "refused" in ownership_of(shard).report().detail


def test_an_hourly_job_is_a_stall_between_its_failures(monkeypatch):
    shard, began = made_up_shard("g", 1), failing.now()
    for minutes_ago in range(299, 0, -60):
        for module in (failing, streak):
            monkeypatch.setattr(module, "now", lambda: began - 60 * minutes_ago)
        failing.Attempt(shard, "a job", None).failed(ValueError("bad\n  event\n"))
    assert ownership_of(shard).report().detail.endswith("ValueError: bad | event")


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
    assert bool(ownership_of(shard).report()) == is_stalled


@on_postgres
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
def test_awaitable_blocks_are_told_apart_and_their_caught_errors_count(store, no_delay, driver):
    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async(driver, store.address))
        for _ in range(streak.SPARSE_ERRORS):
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
    assert "absent" in ownership_of(shard).report().detail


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
    assert not ownership_of(shard).report()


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
    assert not ownership_of(shard).report()


@pytest.mark.parametrize("store", ["psycopg2", "psycopg", "pymysql"], indirect=True)
@pytest.mark.parametrize("other, health", [("nothing claim", "warning"), ("read claim", "ok"), ("nothing write", "ok")])
@pytest.mark.usefixtures("no_row_is_given_up")
def test_a_heartbeat_makes_no_work_of_an_empty_poll(store, no_delay, other, health):
    shard = store.shard(1)
    for steps in ["read error:mark claim", other] * 12:
        run_steps(store, shard, steps)
    assert health_of(shard) == health


@on_postgres
@pytest.mark.parametrize("counts_items, health", [(True, "warning"), (False, "ok")])
@pytest.mark.usefixtures("no_row_is_given_up")
def test_a_poll_without_items_is_empty_although_it_writes(store, no_delay, counts_items, health):
    def step(cursor):
        seen.append(health_of(shard))
        if len(seen) % 2:
            fail_and_log()
        cursor.execute(store.insert(len(seen)))
        if len(seen) == 26:
            shard.stopping.set()
        return len(seen) % 2 * counts_items

    shard, seen = store.shard(1), []
    store.db.poll(shard, step, interval=0.001)
    assert seen[-1] == health
