"""A handler can keep making progress while all of its jobs hang, or lack it while they wait their turn."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from hang_fixtures import LIBRARY
from sql_fixtures import connect_async

import weir.sql
from weir._lease import now
from weir._shard import ERRORS_CAUGHT, ownership_of
from weir._sql import hangs
from weir.testing import eventually

request = LIBRARY["async_request"]


@pytest.mark.parametrize("kind", ["thread", "pool", "executor", "task", "to_thread"])
@pytest.mark.parametrize("deadline", [None, 10, 600])
@pytest.mark.parametrize("job", ["upload", "upload_pages"])
def test_jobs_that_hang_are_reported_until_they_end(handler, kind, deadline, job):
    async def handle():
        while not handler.response.is_set():
            await handler.start(kind, getattr(handler, job))
            assert ("may hang" in await handler.warning_after_100_seconds()) == (deadline != 600)
            handler.response.set()
        await asyncio.to_thread(eventually, lambda: sum(len(group.oldest()) for group in jobs.values()) == 1)
        assert not await handler.warning_after_100_seconds()

    jobs = ownership_of(handler.shard).open_jobs
    handler.run(handle, progress_deadline=deadline)


def test_a_function_that_has_returned_once_is_no_consumer(handler):
    async def handle():
        handler.response.set()
        with ThreadPoolExecutor(1) as pool:
            pool.submit(handler.upload_pages)
        handler.response.clear()
        await handler.start("pool", handler.upload_pages)
        return await handler.warning_after_100_seconds()

    assert "jobs of upload_pages may hang at hang_fixtures.py:" in handler.run(handle)


def test_one_job_may_be_slow_while_the_others_finish(handler):
    async def upload(seconds):
        await asyncio.wait([asyncio.Future()], timeout=seconds)

    async def keep_uploading():
        while True:
            await asyncio.create_task(upload(0))

    async def handle():
        handler.tasks += map(asyncio.create_task, [upload(3600), keep_uploading()])
        return await handler.warning_after_100_seconds()

    assert not handler.run(handle)


def test_consumers_delays_and_jobs_that_make_progress_may_take_long(handler):
    async def delayed():
        await asyncio.sleep(3600)

    async def receive():
        while True:
            await asyncio.Future()

    async def wrapper():
        await receive()

    async def step(report):
        for _ in iter(handler.response.is_set, True):
            report()
            await asyncio.wait([asyncio.Future()], timeout=0.001)

    async def parent():
        await asyncio.gather(step(handler.shard.progress))

    async def parent_without_progress():
        await asyncio.gather(step(handler.shard.check))

    async def handle():
        await handler.start("thread", handler.upload)
        while not handler.tasks:
            await handler.start("pool", handler.consume)
            timer.start()
            threading.Thread(target=lambda: handler.shard.stopping.wait(30)).start()
            for function in (delayed, wrapper, parent, parent_without_progress):
                handler.tasks.append(asyncio.create_task(function()))
        return await handler.warning_after_100_seconds()

    timer = threading.Timer(30, lambda: None)
    warning = handler.run(handle)
    timer.cancel()
    handler.shard.stopping.set()
    assert not warning


def test_a_consumer_that_gets_no_thread_is_reported(handler):
    async def handle():
        for _ in range(2):
            await handler.start("pool", handler.consume)
        handler.pool.submit(handler.consume)
        return await handler.warning_after_100_seconds()

    assert "jobs of consume wait for a thread" in handler.run(handle)


@pytest.mark.parametrize("is_moving", [True, False])
def test_a_wait_in_a_queue_that_moves_does_not_count_against_the_deadline(weir_cluster, is_moving):
    def other_shards_job(seconds):
        time.sleep(seconds)

    def handle(shard):
        with ThreadPoolExecutor(1) as pool:
            for seconds in [0.1] * 30 if is_moving else [3]:
                pool.submit(other_shards_job, seconds)
            pool.submit(lambda: were_stopped.append(shard.stopping.is_set()))
        shard.stopping.wait()

    were_stopped = []
    weir_cluster.start(handle, "g", count=1, progress_deadline=2)
    assert eventually(lambda: were_stopped)[0] != is_moving


async def chunks():
    yield await request()


async def retries(shard):
    while not shard.stopping.is_set():
        if await request():
            return


async def retries_for_ever(shard):
    while shard.load == 0:
        await asyncio.sleep(10)


async def downloads(shard):
    async for _ in chunks():
        pass


async def has_heartbeat(shard):
    heartbeat = asyncio.create_task(asyncio.to_thread(lambda: shard.stopping.wait()))
    await request()
    await heartbeat


async def subscribes(shard):
    while not shard.stopping.is_set():
        async for _ in chunks():
            pass


async def from_a_loop(db, handler, start):
    while not handler.tasks:
        async with db.transaction(handler.shard):
            pass
        await start()
        await asyncio.sleep(0)


async def from_poll(db, handler, start):
    poll = asyncio.create_task(db.poll(handler.shard, start))
    await asyncio.to_thread(eventually, lambda: handler.tasks)
    poll.cancel()
    await asyncio.wait([poll])


async def from_messages(db, handler, start):
    for _ in range(2):
        await start()
        handler.skipped += 11


async def after_reconnecting(db, handler, start):
    while not handler.tasks:
        await start()
        await start()


@pytest.mark.parametrize("store", ["psycopg"], indirect=True)
@pytest.mark.parametrize("starter", [from_a_loop, from_poll, from_messages, after_reconnecting])
@pytest.mark.parametrize("job", [retries, retries_for_ever, downloads, has_heartbeat, subscribes])
def test_a_task_that_has_never_returned_is_judged_by_its_start_and_its_loop(handler, store, starter, job):
    async def start(*_):
        handler.tasks.append(asyncio.create_task(job(handler.shard)))
        return 0

    async def handle():
        await starter(db, handler, start)
        await db.close()
        return await handler.warning_after_100_seconds()

    handler.shard = store.shard(1)
    db = weir.sql.AsyncDatabase(lambda: connect_async("asyncpg", store.address))
    may_be_idle = job is subscribes or (starter is after_reconnecting and job is not has_heartbeat)
    assert ("may hang" in handler.run(handle)) != may_be_idle


@pytest.mark.parametrize("is_same_step", [True, False])
def test_a_job_may_leave_the_progress_of_its_present_step_to_another(handler, is_same_step):
    async def report():
        while True:
            handler.shard.progress()
            await asyncio.sleep(0.001)

    async def convert():
        handler.tasks.append(asyncio.create_task(report()))
        if not is_same_step:
            handler.shard.progress()
        await request()

    async def handle():
        while not handler.tasks:
            handler.tasks.append(asyncio.create_task(convert()))
        return await handler.warning_after_100_seconds()

    assert ("may hang" in handler.run(handle)) != is_same_step


def test_a_thread_that_sleeps_between_endless_retries_is_reported(handler):
    def retry():
        handler.started.release()
        while not handler.response.is_set():
            time.sleep(0.1)

    async def handle():
        while not handler.tasks:
            handler.tasks.append(await handler.start("pool", retry))
        return await handler.warning_after_100_seconds()

    assert "jobs of retry may hang" in handler.run(handle)


def test_a_job_is_reported_for_as_long_as_its_probe_fails(handler, monkeypatch):
    def read_stack(job):
        return original(job) if is_repaired or job.task() else 1 / 0

    async def handle():
        await handler.start("thread", handler.consume)
        assert "could not read (ZeroDivisionError" in await handler.warning_after_100_seconds()
        is_repaired.append(True)
        assert not await handler.warning_after_100_seconds()

    original, is_repaired = hangs.JobStack, []
    monkeypatch.setattr(hangs, "JobStack", read_stack)
    handler.run(handle)


def test_an_error_is_reported_instead_of_the_silence_that_it_may_cause(handler):
    async def handle():
        while not handler.tasks:
            handler.tasks.append(await handler.start("pool", handler.upload))
        assert "may hang" in await handler.warning_after_100_seconds()
        ownership_of(handler.shard).set_stall("errors", ERRORS_CAUGHT, "connection refused", now() + 30)
        assert await handler.warning_after_100_seconds() == "connection refused"

    handler.run(handle)


@pytest.mark.parametrize("kind", [asyncio, threading])
@pytest.mark.parametrize("is_moving", [True, False])
def test_a_wait_for_a_semaphore_is_named_and_extends_the_deadline_while_it_moves(handler, kind, is_moving):
    async def send():
        async with slots:
            await request()

    def upload():
        handler.started.release()
        with slots:
            handler.request()

    async def handle():
        if kind is asyncio:
            other_shard = asyncio.create_task(slots.acquire())
        else:
            other_shard = asyncio.create_task(asyncio.to_thread(slots.acquire))
            await asyncio.to_thread(eventually, lambda: slots._cond._waiters)
        while not handler.tasks:
            job = asyncio.create_task(send()) if kind is asyncio else await handler.start("thread", upload)
            handler.tasks.append(job)
        await handler.warning_after_100_seconds()
        if is_moving:
            slots.release()
            await other_shard
        return await handler.warning_after_100_seconds()

    slots = kind.Semaphore(0)
    handler.release = lambda: [slots.release() for _ in range(2)]
    assert "cannot get the semaphore or lock at test_job_silence.py:" in handler.run(handle)
    assert (handler.silence.queue_moved_at > 0) == is_moving
