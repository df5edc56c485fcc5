"""A poller passes its rows to other jobs, and keeps claiming more while those fail slowly."""

import asyncio
import logging
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from sql_fixtures import health_of
from sql_queue import Queue, charge

from weir._sql import handover

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)


@pytest.mark.parametrize("kind", ["consumers", "consumers with a helper", "jobs"])
@pytest.mark.parametrize("records", [True, False])
@pytest.mark.parametrize("one_error_in, seconds, arrivals", [(1, 20, 1), (1, 20, 30), (10, 0, 2), (10, 2, 30)])
def test_rows_that_wait_their_turn_are_no_success(
    store, handler, monkeypatch, kind, records, one_error_in, seconds, arrivals,
):
    async def wait(seconds):
        for _ in range(seconds):
            await tick.wait()

    async def deliver(row):
        try:
            await wait(seconds)
            1 / (row % one_error_in)
        except ZeroDivisionError:
            logging.exception("failed")
            await wait(min(seconds, 3))
        if records:
            queue.save_in_block()

    async def consume():
        while True:
            row = await items.get()
            await deliver(row)

    async def consume_with(next_item):
        while True:
            row = await next_item()
            await deliver(row)

    async def job(row):
        async with slots:
            await deliver(row)

    def claim(cursor):
        queue.search(cursor, range(arrivals))
        queue.saver(cursor)()

    async def handle():
        for _ in range(4):
            handler.tasks.append(asyncio.create_task(consume() if kind == "consumers" else consume_with(items.get)))
        while len(seen) < 130:
            store.db.run(queue.shard, claim)
            for row in range(len(seen) * arrivals, (len(seen) + 1) * arrivals):
                if kind == "jobs":
                    handler.tasks.append(asyncio.create_task(job(row)))
                else:
                    items.put_nowait(row)
            tick.set()
            tick.clear()
            for _ in range(10):
                await asyncio.sleep(0)
            queue.time += 1
            seen.append(health_of(queue.shard))

    queue = Queue(store, monkeypatch)
    handler.shard = queue.shard
    seen, items, tick, slots = [], asyncio.Queue(), asyncio.Event(), asyncio.Semaphore(4)
    handler.run(handle)
    assert set(seen[80:]) == {"warning" if one_error_in == 1 else "ok"}


def test_a_stack_that_cannot_be_read_neither_fails_a_claim_nor_hides_an_outage(store, handler, monkeypatch):
    monkeypatch.setattr(handover, "JobStack", lambda _: 1 / 0)
    test_rows_that_wait_their_turn_are_no_success(store, handler, monkeypatch, "consumers", True, 1, 20, 30)


@pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring")
@pytest.mark.parametrize("bad_share, health", [(0.6, "ok"), (1, "warning")])
def test_a_call_that_has_returned_is_a_success_once_the_jobs_have_ended(store, monkeypatch, bad_share, health):
    def send(row):
        try:
            charge(row)
        except ValueError:
            logging.exception("failed")

    def batch(style, rows):
        store.db.run(queue.shard, lambda cursor: queue.search(cursor, rows))
        for row in rows:  # only a batch without errors is a proof
            with ThreadPoolExecutor(1) as pool:
                pool.submit(style, row)
            queue.save_in_block()

    queue = Queue(store, monkeypatch)
    assert set(queue.run(batch, send, 80, bad_share)[40:]) == {health}
