"""How a coroutine handler ends: with the functions that it has passed to threads, and if it swallows a cancellation."""

import asyncio
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from anyio.to_thread import current_default_thread_limiter, run_sync
from asgiref.sync import sync_to_async
from fastapi.concurrency import run_in_threadpool

import weir
from weir import _runner
from weir._shard import ownership_of
from weir.testing import eventually

IN_THREAD = {
    "to_thread": asyncio.to_thread,
    "child task": lambda function: asyncio.gather(asyncio.to_thread(function)),
    "own executor": lambda function: asyncio.get_running_loop().run_in_executor(ThreadPoolExecutor(1), function),
    "sync_to_async": lambda function: sync_to_async(function, thread_sensitive=False)(),
    "AnyIO": run_sync,
    "FastAPI": run_in_threadpool,
}


@pytest.fixture
def release():
    event = threading.Event()
    yield event
    event.set()


@pytest.mark.parametrize("way", IN_THREAD)
def test_a_successor_waits_for_a_function_in_a_thread(weir_cluster, way):
    events = []

    async def handle(shard):
        def work():
            eventually(lambda: not shard.owned())  # so a loop that relies on `check` ends too
            time.sleep(0.3)
            events.append("end")

        events.append("start")
        await IN_THREAD[way](work)

    weir_cluster.start(handle, "g", count=1)
    eventually(lambda: events)
    weir_cluster.move("0", weir_cluster.start(handle, "g"))
    eventually(lambda: len(events) == 3)
    assert events == ["start", "end", "start"]


def test_a_function_that_a_failed_handler_leaves_behind_is_reported_and_told_to_stop(weir_cluster, release):
    shards = []

    async def handle(shard):
        def publish():
            release.wait()
            shard.stopping.wait()

        shards.append(shard)
        await asyncio.wait_for(asyncio.to_thread(publish), None if len(shards) > 1 else 0.2)

    weir_cluster.start(handle, "g", count=1)
    stall = eventually(lambda: shards and ownership_of(shards[0]).stall())
    assert "publish" in stall.detail and len(shards) == 1
    release.set()
    eventually(lambda: len(shards) == 2)


def test_neither_a_name_lookup_nor_a_queued_function_delays_the_stop(weir_cluster, release, monkeypatch):
    blocked, ran = threading.Event(), []

    def lookup(*_):
        blocked.set()
        release.wait()

    async def handle(shard):
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(1))
        await asyncio.gather(loop.getaddrinfo("localhost", 1), asyncio.to_thread(ran.append, 1))

    monkeypatch.setattr(socket, "getaddrinfo", lookup)
    worker = weir_cluster.start(handle, "g", count=1, stop_grace=2)
    assert blocked.wait(30)
    worker.stop()
    worker.ended.result(30)
    assert ran == []


def test_only_a_shard_that_waits_for_a_thread_is_reported(weir_cluster, release, monkeypatch):
    monkeypatch.setattr(_runner, "LOOP_BLOCKED_AFTER", 0.3)
    executor = ThreadPoolExecutor(1)
    executor.submit(release.wait)

    async def handle(shard):
        if shard.name == "0":
            await asyncio.get_running_loop().run_in_executor(executor, int)
        await asyncio.Event().wait()

    def starved():
        return [s.name for s in worker.shards if (stall := ownership_of(s).stall()) and "executor" in stall.detail]

    worker = weir_cluster.start(handle, "g", count=2)
    eventually(lambda: len(worker.shards) == 2)
    assert eventually(starved) == ["0"]
    release.set()
    eventually(lambda: not starved())


def test_a_wait_for_a_thread_of_anyio_is_reported_and_does_not_delay_the_stop(weir_cluster, monkeypatch):
    monkeypatch.setattr(_runner, "LOOP_BLOCKED_AFTER", 0.3)
    results = []

    async def handle(shard):
        results.append(await run_sync(pow, 2, 3))
        with pytest.raises(ValueError):
            await run_sync(int, "x")
        limiter = current_default_thread_limiter()
        limiter.total_tokens = 1
        await limiter.acquire_on_behalf_of("a request")
        await run_in_threadpool(results.append, "late")

    worker = weir_cluster.start(handle, "g", count=1, stop_grace=2)
    assert "executor" in eventually(lambda: results and ownership_of(worker.shards[0]).stall()).detail
    worker.stop()
    worker.ended.result(30)
    assert results == [8]


def test_a_swallowed_cancellation_is_repeated(weir_cluster, caplog):
    async def handle(shard):
        for _ in range(2):
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(60)
        await asyncio.sleep(60)

    worker = weir_cluster.start(handle, "g", count=1, stop_grace=3)
    weir_cluster.owner("g", "0")
    worker.stop()
    worker.ended.result(30)
    assert "still waits after its cancellation" in caplog.text


@pytest.mark.parametrize("cause", ["ignores every cancellation", "Event.wait still runs"])
def test_a_hung_handler_is_explained(weir_cluster, release, cause):
    async def handle(shard):
        while "cancellation" in cause and not release.is_set():
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0.05)
        await asyncio.to_thread(release.wait)

    worker = weir_cluster.start(handle, "g", count=1, stop_grace=2, lease=1, exit=lambda _: None)
    weir_cluster.owner("g", "0")
    worker.stop()
    with pytest.raises(weir.WeirError, match=f"HANDLER_HUNG.*{cause}"):
        worker.ended.result(30)
