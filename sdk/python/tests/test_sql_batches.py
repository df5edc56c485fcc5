"""Usual ways to handle the errors of a batch. Health must tell a bad row from a deploy that fails them all."""

import asyncio
import logging
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial

import pytest
from sql_fixtures import connect_async, health_of

import weir.sql
from weir._sql import background, balance, streak

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)


@pytest.fixture(autouse=True)
def no_delay(monkeypatch):
    monkeypatch.setattr(streak, "STREAK_STALL", 0)
    monkeypatch.setattr(balance, "HALF_LIFE", 1e-6)


def charge(row):
    if row == "x":
        raise ValueError("declined")


def send(row):
    try:
        charge(row)
    except ValueError:
        logging.exception("failed")


class Billing:
    def __init__(self, store, cursor):
        self.store, self.cursor = store, cursor

    def save(self, _=None):
        self.cursor.execute(f"UPDATE {self.store.table} SET v = v WHERE v < 0")

    @contextmanager
    def savepoint(self):
        self.cursor.execute("SAVEPOINT s")
        try:
            yield
        except ValueError:
            self.cursor.execute("ROLLBACK TO s")
            raise

    def process(self, row):
        self.save(charge(row))

    def plain(self, rows):
        for row in rows:
            try:
                charge(row)
                self.save()
            except ValueError:
                self.save()

    def saved_twice(self, rows):
        for row in rows:
            self.save()
            try:
                self.process(row)
            except ValueError:
                logging.warning("failed")
            self.save()

    def charged_last(self, rows):
        for row in rows:
            with suppress(ValueError), self.savepoint():
                self.save()
                charge(row)

    def steps(self, rows):
        for row in rows:
            try:
                for step in (self.save, charge):
                    with self.savepoint():
                        step(row)
                self.save()
            except ValueError:
                logging.exception("failed")

    def two_defects(self, rows):
        for number, row in enumerate(rows):
            try:
                charge(row if number % 2 else ".")
                self.save()
                charge(row)
                self.save()
            except ValueError:
                logging.exception("failed")

    def whole_batch(self, rows):
        send(min(rows))
        for _ in rows:
            self.save()

    def chunks(self, rows):
        for chunk in (rows[:2], rows[2:]):
            for _ in chunk:
                self.save()
            send(max(chunk))
            for _ in chunk:
                self.save()

    def claimed_one_by_one(self, rows):
        for row in [*rows, None]:
            self.save()
            send(row)

    def pool(self, rows):
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(send, rows))
        for _ in rows:
            self.save()

    def gives_up(self, rows):
        for row in rows:
            if row == "-":
                self.save()
            else:
                self.plain(row)

    def message(self, rows):
        for row in rows:
            if row == "x":
                logging.error(f"{row} has failed")
            self.save()


def health_after(store, weir_cluster, run, batches):
    def handle(shard):
        seen = []
        for rows in batches:
            for _ in range(streak.SPARSE_ERRORS + 1):  # an error outside a block counts with the next block
                run(shard, rows)
            seen.append(health_of(shard))
        result.set_result(seen)
        shard.stopping.wait()

    result = Future()
    weir_cluster.start(handle, store.group, count=1)
    return result.result(30)


@pytest.mark.parametrize("style, healthy, broken", [
    ("plain", "x... ...x xxx.", "stalled"), ("saved_twice", "x... ...x", "warning"),
    ("charged_last", "x... ...x", "stalled"), ("steps", "x... ...x", "warning"), ("two_defects", "xx..", "warning"),
    ("whole_batch", "....", "warning"), ("pool", "....", "warning"), ("message", ".x.. ...x", "warning"),
    ("chunks", "x... ...x", "warning"), ("claimed_one_by_one", "x...", "warning"),
])
def test_bad_rows_are_ok_and_a_bad_deploy_is_not(store, weir_cluster, style, healthy, broken):
    def run(shard, rows):
        with store.db.transaction(shard) as cursor:
            getattr(Billing(store, cursor), style)(rows)

    batches = [rows for good in healthy.split() for rows in ("xxxx", good)]
    assert health_after(store, weir_cluster, run, batches) == [broken, "ok"] * len(healthy.split())


@pytest.mark.parametrize("where, broken", [("outside", "warning"), ("inside", "stalled"), ("optional", "ok")])
def test_a_failure_that_a_block_of_its_own_records_counts(store, weir_cluster, where, broken):
    def save(shard, row="."):
        with store.db.transaction(shard) as cursor:
            Billing(store, cursor).process(row)

    def handle_row(shard, row):
        try:
            {"outside": charge, "inside": str, "optional": weir.sql.optional_step()(charge)}[where](row)
            save(shard, row)
        except ValueError:
            logging.exception("failed")
            save(shard)
            save(shard)

    def run(shard, rows):
        save(shard)
        for row in rows:
            handle_row(shard, row)

    assert health_after(store, weir_cluster, run, ["xx", ".x"]) == [broken, "ok"]


class Outside:
    """Charges between its blocks."""

    def __init__(self, store, shard):
        self.store, self.shard = store, shard

    def save(self):
        with self.store.db.transaction(self.shard) as cursor:
            Billing(self.store, cursor).save()

    def recorded_later(self, row):
        send(row)
        self.save()

    def only_logged(self, row):
        try:
            charge(row)
            self.save()
        except ValueError:
            logging.exception("failed")

    def with_else(self, row):
        try:
            charge(row)
        except ValueError:
            logging.warning("failed")
            self.save()
        else:
            self.save()

    def returns_early(self, row):
        try:
            charge(row)
        except ValueError:
            logging.exception("failed")
            return
        self.save()

    def raised_again(self, row):
        with suppress(ValueError):
            try:
                charge(row)
            except ValueError:
                logging.exception("failed")
                raise
        self.save()

    def logged_last(self, row):
        try:
            charge(row)
            self.save()
        except ValueError:
            self.save()
            logging.exception("failed")

    def pool(self, row):
        with ThreadPoolExecutor(1) as pool:
            pool.submit(send, row)
        if row == ".":
            weir.sql.note_success(self.shard)


@pytest.mark.parametrize("has_heartbeat", [False, True])
@pytest.mark.parametrize("style", ["recorded_later", "only_logged", "with_else", "logged_last", "pool"])
def test_a_step_between_blocks_that_fails_every_row_is_reported(store, weir_cluster, style, has_heartbeat):
    def run(shard, rows):
        app = Outside(store, shard)
        app.save()
        for row in rows:
            getattr(app, style)(row)
        if has_heartbeat:
            app.save()

    batches = ["xx", ".x", "xx", "x..", "xx", "."]
    assert health_after(store, weir_cluster, run, batches) == ["warning", "ok"] * 3


@pytest.mark.parametrize("style", ["recorded_later", "only_logged", "with_else", "returns_early", "raised_again"])
def test_one_good_row_behind_a_bad_one_suffices(store, weir_cluster, style):
    def run(shard, rows):
        app = Outside(store, shard)
        app.save()
        for row in rows:
            getattr(app, style)(row)

    assert health_after(store, weir_cluster, run, ["xx", "x."]) == ["warning", "ok"]


def test_the_error_of_a_function_that_outlives_its_block_counts(store, weir_cluster):
    def run(shard, rows):
        row = Future()
        with ThreadPoolExecutor(1) as pool:
            with store.db.transaction(shard) as cursor:
                cursor.execute("SELECT 1")
                pool.submit(lambda: send(row.result()))
            row.set_result(rows)
        shard.load += 1

    assert health_after(store, weir_cluster, run, ["x", "."]) == ["warning", "ok"]


def test_a_poll_that_has_died_is_reported_until_it_is_started_again(store, monkeypatch):
    async def fail(_):
        charge("x")

    async def idle(_):
        return 0

    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
        with pytest.raises(ValueError):
            await db.poll(shard, fail)
        assert health_of(shard) == "stalled"
        await db.run(shard, idle)
        assert health_of(shard) == "ok", "this task has seen the error"
        await asyncio.gather(db.poll(shard, fail), return_exceptions=True)
        assert health_of(shard) == "stalled"
        await db.run(shard, idle)
        assert health_of(shard) == "warning"
        shard.stopping.set()
        await asyncio.create_task(db.poll(shard, idle))
        assert health_of(shard) == "warning", "that poll does other work"
        await asyncio.create_task(db.poll(shard, partial(fail)))
        await db.close()

    monkeypatch.setattr(background, "ENDED_STALL", 0)
    shard = store.shard(1)
    asyncio.run(main())
    assert health_of(shard) == "ok"


@pytest.mark.parametrize("is_awaited", [False, True])
def test_a_task_that_dies_unnoticed_is_reported_until_its_block_runs_again(store, monkeypatch, is_awaited):
    async def work(db, row):
        async with db.transaction(shard):
            pass
        charge(row)

    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
        for row in "x.":
            task = asyncio.create_task(work(db, row))
            with suppress(ValueError):
                await (task if is_awaited else asyncio.wait([task]))
            await asyncio.sleep(0.01)
            seen.append(health_of(shard))
            shard.progress()
            seen.append(health_of(shard))
        await db.close()

    monkeypatch.setattr(background, "ENDED_STALL", 0)
    shard, seen = store.shard(1), []
    asyncio.run(main())
    assert seen == (["ok"] * 4 if is_awaited else ["stalled", "warning", "ok", "ok"])


def test_a_thread_that_dies_is_reported_until_its_block_runs_again(store, monkeypatch):
    shard, seen, printed = store.shard(1), [], []
    monkeypatch.setattr(background, "ENDED_STALL", 0)
    monkeypatch.setattr(threading, "excepthook", printed.append)
    background._watch_threads.cache_clear()
    for row in "x.":
        thread = threading.Thread(target=lambda: store.db.run(shard, lambda _: charge(row)))
        thread.start()
        thread.join()
        seen.append(health_of(shard))
    assert (seen, len(printed)) == (["stalled", "ok"], 1)


def test_an_older_thread_does_not_replace_one_that_has_died(store, monkeypatch):
    def consume(row):
        store.db.run(shard, lambda _: charge(row))

    def through_one_site(row):
        consume(row)

    shard = store.shard(1)
    monkeypatch.setattr(background, "ENDED_STALL", 0)
    monkeypatch.setattr(threading, "excepthook", lambda _: None)
    background._watch_threads.cache_clear()
    with ThreadPoolExecutor(1) as sibling:
        sibling.submit(through_one_site, ".").result()
        thread = threading.Thread(target=through_one_site, args="x")
        thread.start()
        thread.join()
        sibling.submit(through_one_site, ".").result()
    assert health_of(shard) == "warning"


@pytest.mark.parametrize("work", ["block", "load"])
def test_errors_count_although_only_a_good_row_opens_a_block(store, weir_cluster, work):
    def run(shard, rows):
        for row in rows:
            send(row)
            if row == "." and work == "block":
                Outside(store, shard).save()
            elif row == ".":
                shard.load += 1

    assert health_after(store, weir_cluster, run, ["x", "x.."]) == ["warning", "ok"]


def test_load_does_not_excuse_failed_rows_that_are_recorded_after_their_batch(store, weir_cluster, monkeypatch):
    def run(shard, rows):
        for row in rows:
            send(row)
            shard.load += 1
        for _ in rows:
            Outside(store, shard).save()

    monkeypatch.setattr(balance, "HALF_LIFE", 15)
    assert health_after(store, weir_cluster, run, ["x" * 5, "." * 10]) == ["warning", "ok"]


def test_empty_polls_do_not_hide_a_failing_step_after_the_commit(store, weir_cluster):
    def run(shard, row):
        for found in (1, 0, 0):
            with store.db.transaction(shard) as cursor:
                cursor.execute(f"SELECT 1 LIMIT {found}")
            if found:
                send(row)

    assert health_after(store, weir_cluster, run, ["x", "."]) == ["warning", "ok"]


def test_good_rows_count_although_their_block_precedes_the_logging_of_bad_ones(store, weir_cluster):
    def run(shard, rows):
        for row in rows:
            if row == ".":
                with store.db.transaction(shard) as cursor:
                    cursor.execute("SELECT 1 LIMIT 0")  # as a search for a duplicate
                    cursor.execute(f"INSERT INTO {store.table} SELECT count(*) FROM {store.table}")
            else:
                logging.error("declined")
                Outside(store, shard).save()

    assert health_after(store, weir_cluster, run, ["x", "x..."]) == ["warning", "ok"]


@pytest.mark.parametrize("rows_are_in_database", [True, False])
def test_a_heartbeat_in_an_empty_pass_does_not_hide_a_failing_step(store, weir_cluster, rows_are_in_database):
    def run(shard, row):
        for found in (1, 0, 0) if rows_are_in_database else (0,):
            with store.db.transaction(shard) as cursor:
                cursor.execute(f"SELECT 1 LIMIT {found}")
            if found or not rows_are_in_database:
                send(row)
                shard.load += 1
            Outside(store, shard).save()

    assert health_after(store, weir_cluster, run, ["x", "."]) == ["warning", "ok"]


def test_a_step_that_a_library_repeats_for_no_rows_has_not_succeeded(store, weir_cluster):
    def run(shard, row):
        for found in (3, 0, 0):
            with store.db.transaction(shard) as cursor:
                cursor.execute(f"SELECT generate_series(1, {found})")
            try:
                list(map(charge, row * found))
            except ValueError:
                logging.exception("failed")
            Outside(store, shard).save()

    assert health_after(store, weir_cluster, run, ["x", "."]) == ["warning", "ok"]


def test_a_warning_during_a_rollback_is_no_error_between_blocks(store, weir_cluster, monkeypatch):
    def run(shard, row):
        with suppress(ValueError):
            store.db.run(shard, lambda _: charge(row))

    monkeypatch.setattr("weir._sql.fenced.explain_if_idle", lambda *_: logging.warning("rolled back"))
    assert health_after(store, weir_cluster, run, ["x", "."]) == ["stalled", "ok"]


def test_a_task_whose_callback_only_logs_its_error_is_reported(store, monkeypatch):
    async def work(db):
        async with db.transaction(shard):
            charge("x")

    async def main():
        db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
        task = asyncio.create_task(work(db))
        task.add_done_callback(lambda _: logging.error("failed", exc_info=task.exception()))
        await asyncio.wait([task])
        await asyncio.sleep(0.01)
        await db.close()

    monkeypatch.setattr(background, "ENDED_STALL", 0)
    shard = store.shard(1)
    asyncio.run(main())
    assert health_of(shard) == "stalled"


def test_giving_up_the_rows_that_have_failed_is_no_success(store, weir_cluster):
    def run(shard, batches):
        for rows in batches.split():
            with store.db.transaction(shard) as cursor:
                Billing(store, cursor).gives_up(rows)

    batches = ["xx xx --", "x -.", "x-x--", "xx", "x x x x x -"]
    assert health_after(store, weir_cluster, run, batches) == ["warning", "ok", "warning", "stalled", "warning"]


@pytest.mark.parametrize("limit, last, health", [(0, "xxxxx", "warning"), (0, "x", "ok"), (600, "xxxxx", "ok")])
def test_two_slow_batches_without_a_good_row_are_reported(store, monkeypatch, limit, last, health):
    monkeypatch.setattr(streak, "SLOW_RUNS", limit)
    shard = store.shard(1)
    for rows in ("xxxxx", last):
        with store.db.transaction(shard) as cursor:
            Billing(store, cursor).plain(rows)
    assert health_of(shard) == health


@pytest.mark.parametrize("fail_together", [False, True])
@pytest.mark.parametrize("saves_result", [False, True])
@pytest.mark.parametrize("logger", ["parent", "awaiting parent", "task"])
def test_concurrent_rows_do_not_excuse_each_other(store, weir_cluster, logger, saves_result, fail_together):
    async def save(db, shard):
        async with db.transaction(shard) as connection:
            await connection.execute(f"INSERT INTO {store.table} SELECT count(*) FROM {store.table}")

    async def bill(db, shard, row, claims):
        await save(db, shard)
        claims.task_done()
        if fail_together:
            await claims.join()
        (send if logger == "task" else charge)(row)
        if saves_result:
            await save(db, shard)

    async def batch(db, shard, rows):
        await save(db, shard)
        claims = asyncio.Queue()
        for row in rows:
            claims.put_nowait(row)
        tasks = [asyncio.create_task(bill(db, shard, row, claims)) for row in rows]
        await asyncio.wait(tasks)
        for task in tasks:
            if logger == "parent" and task.exception():
                logging.error("failed: %r", task.exception())
                continue
            try:
                await task
            except ValueError:
                logging.exception("failed")

    async def handle(shard):
        db, seen = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address), 1), []
        for rows in ("xxx", "x.." if saves_result else "..."):
            for _ in range(13):
                await batch(db, shard, rows)
            seen.append(health_of(shard))
        await db.close()
        result.set_result(seen)
        await asyncio.Event().wait()

    result = Future()
    weir_cluster.start(handle, store.group, count=1)
    assert result.result(30) == ["warning", "ok"]


def with_retries(attempts):
    for number, attempt in enumerate(attempts):
        try:
            return charge(attempt)
        except ValueError as error:
            if number == 2:
                return None
            logging.warning("retrying: %s", error)


def until_empty(attempts):
    rows = list(attempts)
    while True:
        try:
            if rows:
                charge(rows.pop())
            else:
                return
        except ValueError:
            logging.warning("failed")


def without_retries(attempts):
    try:
        charge(attempts[0])
    except ValueError:
        logging.warning("failed")


@pytest.mark.parametrize("helper, attempts, health", [
    (with_retries, "x.", "ok"), (with_retries, "xx.", "ok"), (with_retries, "xx", "warning"),
    (with_retries, "xxx", "warning"), (without_retries, "x", "warning"), (until_empty, "xx", "warning"),
    (lambda attempts: (with_retries(attempts), without_retries(attempts)), "xx.", "warning"),
])
@pytest.mark.parametrize("is_inside", [True, False])
def test_a_warning_does_not_count_if_its_retry_succeeds(store, weir_cluster, helper, attempts, health, is_inside):
    def run(shard, attempts):
        if not is_inside:
            helper(attempts)
        with store.db.transaction(shard) as cursor:
            Billing(store, cursor).save(is_inside and helper(attempts))

    assert health_after(store, weir_cluster, run, [attempts]) == [health]
