"""Work that a handler passes to a thread, a pool or a task can fail without the handler's knowledge."""

import asyncio
import logging
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

import pytest
from sql_fixtures import health_of

import weir.sql
from weir._sql import background, streak, task_errors

pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")


@pytest.fixture(autouse=True)
def no_delay(monkeypatch):
    monkeypatch.setattr(streak, "STREAK_STALL", 0)
    monkeypatch.setattr(background, "ENDED_STALL", 0)
    monkeypatch.setattr(task_errors, "READ_WITHIN", 0.005)
    monkeypatch.setattr(threading, "excepthook", lambda _: None)
    background._watch_threads.cache_clear()


def charge(row):
    if row == "x":
        raise ValueError("declined")
    if row in "01":
        sys.exit(int(row))


def consume(rows):
    for row in rows:
        charge(row)


async def thread(work, rows):
    started = threading.Thread(target=work, args=[rows])
    started.start()
    started.join()


async def pool(work, rows):
    with ThreadPoolExecutor(1) as threads:
        return threads.submit(work, rows)


async def unread_map(work, rows):
    with ThreadPoolExecutor(1) as threads:
        threads.map(work, [rows])


async def callback(work, rows):
    (await pool(work, rows)).add_done_callback(lambda future: future.exception())


async def call(work, rows):
    work(rows)


async def unread(future):
    await asyncio.wait([future])
    return future


async def task(work, rows):
    return await unread(asyncio.create_task(call(work, rows)))


async def to_thread(work, rows):
    return await unread(asyncio.create_task(asyncio.to_thread(work, rows)))


async def executor(work, rows):
    return await unread(asyncio.get_running_loop().run_in_executor(None, work, rows))


async def read_exception(work, rows):
    (await pool(work, rows)).exception()


async def read_first_of_map(work, rows):
    def in_turn(rows, is_late):
        started.wait()
        if is_late:
            has_read.wait()
        work(rows)

    has_read, started = threading.Event(), threading.Barrier(2)
    with ThreadPoolExecutor(2) as threads:
        with suppress(ValueError):
            list(threads.map(in_turn, [rows, rows], [False, True]))
        has_read.set()


async def awaited_thread(work, rows):
    with suppress(ValueError):
        await asyncio.to_thread(work, rows)


async def awaited_task(work, rows):
    with suppress(ValueError):
        await asyncio.create_task(call(work, rows))


async def optional_pool(work, rows):
    with weir.sql.optional_step():
        await pool(work, rows)


def healths(weir_cluster, start, work, batches):
    async def handle(shard):
        seen, kept = [], []
        for rows in batches:
            kept.append(await start(work, rows))
            await asyncio.sleep(0.01)
            shard.progress()
            seen.append(health_of(shard))
        for future in filter(None, kept):
            future.exception()  # or the garbage collector would log it inside the handler of a later test
        result.set_result(seen)
        await asyncio.Event().wait()

    result = Future()
    weir_cluster.start(handle, "g", count=1)
    return result.result(30)


@pytest.mark.parametrize("start", [thread, pool, unread_map, callback, task, to_thread, executor])
@pytest.mark.parametrize("work, health", [(consume, "warning"), (charge, "ok")])
def test_a_consumer_that_dies_before_any_block_is_reported(weir_cluster, start, work, health):
    assert healths(weir_cluster, start, work, "x.") == [health, "ok"]


@pytest.mark.parametrize("start", [thread, pool, unread_map, callback, task, to_thread, executor])
def test_jobs_for_single_rows_are_reported_if_they_all_fail(weir_cluster, start):
    assert healths(weir_cluster, start, charge, "xxxx.xxxxx.") == ["ok"] * 9 + ["warning", "ok"]


@pytest.mark.parametrize("start", [read_exception, read_first_of_map, awaited_thread, awaited_task, optional_pool])
def test_an_error_that_the_handler_receives_or_calls_optional_is_no_lost_work(weir_cluster, start):
    assert set(healths(weir_cluster, start, consume, "x" * 6)) == {"ok"}


def test_a_consumer_that_is_submitted_again_replaces_the_dead_one(weir_cluster):
    async def start(work, rows):
        if rows == "x":
            return await pool(work, rows)
        threads.submit(work, iter(finished.wait, True))

    finished = threading.Event()
    with ThreadPoolExecutor(1) as threads:
        try:
            assert healths(weir_cluster, start, consume, "x.") == ["warning", "ok"]
        finally:
            finished.set()


def test_a_job_whose_function_has_returned_before_is_no_consumer(weir_cluster):
    assert healths(weir_cluster, pool, consume, ".x") == ["ok", "ok"]


def test_a_thread_that_exits_with_a_failure_is_reported(weir_cluster):
    assert healths(weir_cluster, thread, consume, "01.") == ["ok", "warning", "ok"]


def test_the_errors_that_a_thread_logs_count(weir_cluster):
    def consume_and_log(rows):
        for row in rows:
            try:
                charge(row)
            except ValueError:
                logging.exception("failed")

    assert healths(weir_cluster, thread, consume_and_log, ["x" * 6]) == ["warning"]


@pytest.mark.skipif(sys.version_info < (3, 11), reason="Task.cancelling is missing")
@pytest.mark.parametrize("target, is_awaited, health", [
    ("future", False, "warning"), ("future", True, "ok"), ("task", False, "ok"),
])
def test_a_cancellation_that_was_not_meant_for_the_task_is_reported(weir_cluster, target, is_awaited, health):
    async def wait_for_each(futures):
        for future in futures:
            await future

    async def start(work, _):
        future = asyncio.Future()
        consumer = asyncio.create_task(work([future]))
        await asyncio.sleep(0)
        (future if target == "future" else consumer).cancel()
        with suppress(asyncio.CancelledError):
            await (consumer if is_awaited else asyncio.wait([consumer]))

    assert healths(weir_cluster, start, wait_for_each, ".") == [health]
