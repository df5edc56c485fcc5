"""A loop that polls or reads a queue is reported if it hangs, even while the rest of its handler is active."""

import asyncio
import queue
import time
from contextvars import Context

import pytest
from hang_fixtures import LIBRARY
from sql_fixtures import connect_async

import weir.sql
from weir._calls import Caller
from weir._open_calls import OpenCalls
from weir._shard import ownership_of

request = LIBRARY["async_request"]


async def messages():
    yield await request()


async def sends_rows(block):
    while True:
        rows = await block()
        for _ in rows:
            await request()
            await block()
        if not rows:
            await asyncio.sleep(1)


async def joins_queue(block):
    async def one_pass():
        queue = asyncio.Queue()
        queue.put_nowait(await block())
        await queue.join()

    while True:
        await one_pass()
        await asyncio.sleep(1)


async def hourly(block):
    while True:
        await block()
        await asyncio.sleep(3600)


async def throttled_consumer(block):
    await block()
    has_message = True
    while True:
        if not has_message:
            await request()
        await block()
        has_message = False
        await asyncio.sleep(0)


async def listener(block):
    while True:
        try:
            await block()
            await request()
        except OSError:
            await asyncio.sleep(1)


async def debounced(block):
    while True:
        await block()
        await asyncio.Event().wait()
        await asyncio.sleep(1)


async def reconnecting_stream(block):
    while True:
        await block()
        async for _ in messages():
            await block()
        await asyncio.sleep(1)


async def reconnecting_consumer(block):
    async def consume():
        while True:
            for _ in await request():
                await block()

    while True:
        await block()
        await consume()
        await asyncio.sleep(1)


IDLE = [hourly, throttled_consumer, listener, debounced, reconnecting_stream, reconnecting_consumer]


@pytest.mark.parametrize("store", ["psycopg"], indirect=True)
@pytest.mark.parametrize("loop", [sends_rows, joins_queue, *IDLE])
@pytest.mark.parametrize("create", [asyncio.create_task, asyncio.Task])
def test_a_task_is_reported_if_it_has_stopped_polling(handler, store, loop, create):
    async def block():
        async with db.transaction(handler.shard):
            return ["row"]

    async def handle():
        handler.tasks.append(create(loop(block)))
        while ownership_of(handler.shard).commits < (2 if loop is throttled_consumer else 1):
            await asyncio.sleep(0.01)
        warnings = [await handler.warning_after_100_seconds(has_progress) for has_progress in (False, True)]
        await db.close()
        return ["hang at test_hung_loops.py:" in warning for warning in warnings]

    db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
    handler.shard = store.shard(1)
    assert handler.run(handle) == [loop not in IDLE] * 2


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
@pytest.mark.parametrize("runner", ["handler", "thread", "task"])
@pytest.mark.parametrize("wait", ["request", "stream", "event", "sleep", "pause"])
def test_a_thread_is_reported_if_it_has_stopped_polling(handler, store, runner, wait):
    def poll(*_):
        while not shard.stopping.is_set():
            store.db.run(shard, lambda _: None)
            handler.started.release()
            if wait == "request":
                handler.request()
            elif wait == "stream":
                for _ in iter(handler.request, None):
                    pass
            elif wait == "event":
                wait_for_event()
            elif wait == "sleep":
                time.sleep(1)
            shard.stopping.wait(3600)

    def wait_for_event():
        handler.response.wait()

    async def handle():
        if runner == "handler":
            Context().run(Caller(None, int).start, poll, shard, inner=OpenCalls())
            handler.started.acquire()
        else:
            await handler.start(runner, poll)
        return await handler.warning_after_100_seconds()

    shard = handler.shard
    assert ("may hang" in handler.run(handle)) == (wait == "request")


@pytest.mark.parametrize("kind", [queue.Queue, queue.SimpleQueue])
@pytest.mark.parametrize("has_timeout", [False, True])
@pytest.mark.parametrize("is_supervised", [False, True])
def test_a_thread_that_reads_a_queue_is_reported_once_an_item_hangs(handler, kind, has_timeout, is_supervised):
    def consume():
        handler.started.release()
        while items.get():
            handler.upload()

    def consume_with_timeout():
        handler.started.release()
        while items.get(timeout=60):
            handler.upload()

    async def handle():
        consumer = consume_with_timeout if has_timeout else consume
        if not is_supervised:
            await handler.start("thread", consumer)
        while is_supervised and not handler.tasks:
            handler.tasks.append(await handler.start("thread", consumer))
        while_idle = await handler.warning_after_100_seconds()
        items.put("row")
        items.put(None)
        handler.started.acquire()
        assert not while_idle
        assert "may hang" in await handler.warning_after_100_seconds()

    items = kind()
    handler.run(handle)


@pytest.mark.parametrize("state", ["idle", "busy", "hung"])
def test_a_task_that_reads_a_queue_is_reported_if_it_stays_at_one_item(handler, state):
    async def consume():
        while True:
            item = await items.get()
            await (asyncio.wait([item], timeout=0.001) if state == "busy" else request())

    async def handle():
        futures = [asyncio.Future() for _ in range(0 if state == "idle" else 10_000)]
        for future in futures:
            items.put_nowait(future)
        handler.tasks.append(asyncio.create_task(consume()))
        return await handler.warning_after_100_seconds(has_progress=state == "hung")

    items = asyncio.Queue()
    assert ("may hang" in handler.run(handle)) == (state == "hung")


def test_other_methods_named_get_do_not_read_a_queue(handler):
    class Setting:
        def get(*_):
            return 1

    def listen():
        while not handler.shard.stopping.is_set():
            Setting.get("key")
            Setting().get()
            Setting.objects.get()
            handler.upload()

    async def listen_in_task():
        while True:
            Setting.get()
            await request()

    async def handle():
        await handler.start("thread", listen)
        handler.tasks.append(asyncio.create_task(listen_in_task()))
        return await handler.warning_after_100_seconds()

    Setting.objects = Setting()
    assert not handler.run(handle)


@pytest.mark.parametrize("store", ["psycopg"], indirect=True)
def test_the_empty_polls_of_a_supervised_task_do_not_excuse_its_supervisor(handler, store):
    async def find_nothing(_):
        return 0

    async def poll():
        await db.poll(handler.shard, find_nothing, interval=0.001)

    async def supervise():
        while True:
            handler.tasks.append(asyncio.create_task(poll()))
            async with db.transaction(handler.shard):
                pass
            await asyncio.Semaphore(0).acquire()
            await asyncio.sleep(1)

    async def handle():
        handler.tasks.append(asyncio.create_task(supervise()))
        while ownership_of(handler.shard).commits < 10:
            await asyncio.sleep(0.01)
        await handler.warning_after_100_seconds()
        for task in handler.tasks:
            task.cancel()
        await asyncio.wait(handler.tasks)
        await db.close()
        return ownership_of(handler.shard).report().detail  # until now, an open call seemed slow on the fake clock

    db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
    handler.shard = store.shard(1)
    assert "jobs of supervise cannot get the semaphore" in handler.run(handle)
