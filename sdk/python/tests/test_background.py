"""Workers and routers inside another program: they work, or say at once what to change."""

import asyncio
import logging
import socket
import subprocess
import sys
import threading
from http.client import HTTPConnection

import pytest

import weir
from weir import _log
from weir.testing import eventually


def idle(shard):
    shard.stopping.wait()


async def idle_task(shard):
    await asyncio.Event().wait()


def test_a_lifespan_hands_over_even_if_its_exit_is_cancelled(weir_cluster):
    owned = []

    async def main():
        async def handle(shard):
            try:
                await asyncio.Event().wait()
            finally:
                task.cancel()
                await asyncio.sleep(0.1)
                owned.append(shard.owned())

        task = asyncio.current_task()
        config = weir_cluster.config("g", count=1)
        async with weir.AsyncRouter(config) as router:
            with pytest.raises(TimeoutError, match="cannot route"):
                await router.owner("key", timeout=0.05)
            lookups = asyncio.gather(*(router.owner("key") for _ in range(200)))
            async with weir.Worker(config, handle) as worker:
                assert {owner.node for owner in await lookups} == {worker.node}

    weir_cluster.command("group", "create", "g", "--shards", "1")
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert owned == [True]


def test_misuse_raises_at_once(weir_cluster):
    def generator(shard):
        yield

    async def in_loop():
        with pytest.raises(TypeError, match="async with"), weir.Worker(config, idle_task):
            pass
        with pytest.raises(RuntimeError, match="weir.serve"):
            weir.run(config, idle_task)
        async with weir.Worker(config, idle_task) as worker:
            with pytest.raises(RuntimeError, match="to_thread"):
                weir_cluster.move("0", worker)
        with pytest.raises(RuntimeError, match="new Worker"):
            worker.start()

    config = weir_cluster.config("g")
    asyncio.run(in_loop())
    with pytest.raises(RuntimeError, match="running event loop; use"):
        weir.Worker(config, idle_task).start()
    with pytest.raises(TypeError, match="yield"):
        weir.Worker(config, generator)
    with pytest.raises(weir.WeirError, match="TLS_FILE_INVALID"):
        weir.Worker(weir_cluster.config("g", tls=[__file__] * 3), idle)


def test_a_worker_that_has_ended_fails_the_probe_until_it_is_replaced(weir_cluster, caplog):
    def status():
        connection = HTTPConnection("127.0.0.1", server.server_port)
        connection.request("HEAD", "/healthz")
        return connection.getresponse().status

    server = weir.serve_probes(0, "127.0.0.1")
    weir_cluster.command("group", "create", "g", "--shards", "2")
    weir_cluster.start(idle, "g", count=3).ended.exception(30)
    assert any(r.levelname == "ERROR" and "SHARD_COUNT_MISMATCH" in r.getMessage() for r in caplog.records)
    assert status() == 503
    assert "SHARD_COUNT_MISMATCH" in str(weir_cluster.command("group", "get", "g"))
    weir_cluster.start(idle, "g", count=2)
    assert status() == 200
    server.shutdown()


def test_a_blocked_log_handler_delays_no_shard_and_its_backlog_is_bounded(weir_cluster, monkeypatch, caplog):
    released = threading.Event()
    monkeypatch.setattr(logging.getLogger("weir"), "filters", [lambda record: released.wait()])
    monkeypatch.setattr(_log, "MAX_WAITING", 4)
    try:
        worker = weir_cluster.start(lambda shard: None, "g", count=8)
        eventually(lambda: worker.metrics()["weir_worker_handler_starts_total", ""] >= 16)
    finally:
        released.set()
    eventually(lambda: "log handlers are too slow" in caplog.text)


def test_an_exception_is_not_described_in_the_thread_of_the_lease(weir_cluster):
    threads = set()

    class Failure(Exception):
        def __str__(self):
            threads.add(threading.current_thread().name)
            return "text"

    def handle(shard):
        raise Failure

    worker = weir_cluster.start(handle, "g", count=1)
    eventually(lambda: worker.metrics().get(("weir_worker_handler_failures_total", "HANDLER_FAILED")))
    assert threads and "weir worker" not in threads


def test_a_closed_event_loop_ends_its_worker(weir_cluster):
    async def main():
        weir_cluster.start(idle_task, "g", count=1)
        return await asyncio.to_thread(weir_cluster.owner, "g", "0")

    loop = asyncio.new_event_loop()
    worker = loop.run_until_complete(main())
    loop.close()
    assert "use async with" in str(worker.ended.exception(30))


def test_the_kit_moves_and_resizes_coroutine_handlers_in_an_ordinary_test(weir_cluster):
    first = weir_cluster.start(idle_task, "g", count=1, resizable=True)
    assert weir_cluster.owner("g", "0") is first
    second = weir_cluster.start(idle_task, "g", resizable=True)
    weir_cluster.move("0", second)
    assert weir_cluster.owner("g", "0") is second
    first.stop()
    first.ended.result(30)
    weir_cluster.resize("g", 2)
    assert [shard.count for shard in second.shards] == [2, 2]


HUNG_TESTS = """
import os, threading, time

def test_hung(weir_cluster):
    started = threading.Event()  # if the short lease lapses, the cluster may never list the shard as running
    weir_cluster.start(lambda shard: started.set() or time.sleep(60), "g", count=1, stop_grace=0.1, lease=1)
    assert started.wait(30)

def test_next(weir_cluster):
    worker = weir_cluster.start(lambda shard: shard.stopping.wait(), "g", count=2)
    assert weir_cluster.owner("g", "1") is worker

def test_killed(weir_cluster):
    print("", *weir_cluster.servers, flush=True)
    os._exit(9)
"""


def test_a_hung_handler_fails_one_test_and_a_killed_pytest_leaves_no_server(tmp_path, monkeypatch):
    (tmp_path / "test_hung.py").write_text(HUNG_TESTS)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    line = [sys.executable, "-m", "pytest", "-qs", "-p", "weir.testing", "--basetemp", "tmp"]
    results, server = subprocess.run(line, cwd=tmp_path, stdout=subprocess.PIPE, text=True, timeout=90).stdout.split()
    assert results == ".E."

    def is_refused():
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", int(server.rpartition(":")[2])))

    eventually(is_refused)
