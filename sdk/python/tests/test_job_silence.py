"""A handler can keep making progress while all of its jobs hang, or lack it while they wait their turn."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from sql_fixtures import made_up_shard

import weir.sql
from weir import _open_jobs, _shard, _silence
from weir._calls import Call
from weir._open_calls import OpenCalls
from weir._shard import ownership_of
from weir.testing import eventually


class Handler:
    """Reviews its jobs on a clock that it can advance."""

    def __init__(self, monkeypatch):
        self.shard, self.response, self.pool = made_up_shard("g", 1), threading.Event(), ThreadPoolExecutor(2)
        self.started, self.tasks, self.skipped = threading.Semaphore(0), [], 0
        clock = _silence.now
        for module in (_open_jobs, _shard, _silence):
            monkeypatch.setattr(module, "now", lambda: clock() + self.skipped)

    def run(self, function, **options):
        async def main():
            call = Call(self.shard, None, None, OpenCalls())
            call._prepare()
            call.jobs.follow_current_task()
            try:
                return await function()
            finally:
                self.response.set()
                self.pool.shutdown()

        self.silence = _silence.JobSilence(self.shard, weir.Config("g", **options))
        return asyncio.run(main())

    async def warning_after_100_seconds(self):
        for _ in range(20):
            await asyncio.sleep(0.005)
            self.skipped += 5
            self.shard.progress()
            self.silence.review()
        return getattr(ownership_of(self.shard).report(), "detail", "")

    def upload(self):
        self.started.release()
        self.response.wait()

    def consume(self):
        while not self.response.is_set():
            self.upload()

    async def start(self, kind, function):
        async def in_task():
            await asyncio.to_thread(function)

        if kind == "thread":
            threading.Thread(target=function).start()
        elif kind == "pool":
            self.pool.submit(function)
        elif kind == "executor":
            asyncio.get_running_loop().run_in_executor(None, function)
        else:
            self.tasks.append(asyncio.create_task(in_task() if kind == "task" else asyncio.to_thread(function)))
        await asyncio.to_thread(self.started.acquire)


@pytest.fixture
def handler(monkeypatch):
    return Handler(monkeypatch)


@pytest.mark.parametrize("kind", ["thread", "pool", "executor", "task", "to_thread"])
@pytest.mark.parametrize("deadline", [None, 10, 600])
def test_jobs_that_hang_are_reported_until_they_end(handler, kind, deadline):
    async def handle():
        while not handler.response.is_set():
            await handler.start(kind, handler.upload)
            assert ("may hang" in await handler.warning_after_100_seconds()) == (deadline != 600)
            handler.response.set()
        await asyncio.to_thread(eventually, lambda: not any(map(_open_jobs.OpenJobs.oldest, jobs.values())))
        assert not await handler.warning_after_100_seconds()

    jobs = ownership_of(handler.shard).open_jobs
    handler.run(handle, progress_deadline=deadline)


def test_a_function_that_has_returned_once_is_no_consumer(handler):
    async def handle():
        handler.response.set()
        with ThreadPoolExecutor(1) as pool:
            pool.submit(handler.consume)
        handler.response.clear()
        await handler.start("pool", handler.consume)
        return await handler.warning_after_100_seconds()

    assert "jobs of consume may hang" in handler.run(handle)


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
        await asyncio.gather(step(handler.shard.progress), step(handler.shard.check))

    async def handle():
        await handler.start("thread", handler.upload)
        while not handler.tasks:
            await handler.start("pool", handler.consume)
            timer.start()
            threading.Thread(target=lambda: handler.shard.stopping.wait(30)).start()
            handler.tasks += [asyncio.create_task(function()) for function in (delayed, wrapper, parent)]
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
