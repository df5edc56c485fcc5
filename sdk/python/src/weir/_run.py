"""The entry points that run a worker in the foreground."""

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from contextlib import contextmanager

from weir._config import Config
from weir._ending import POLL_SECONDS
from weir._runtime import running_loop
from weir._worker import Handler, Worker, needs_loop


def run(config: Config, handler: Handler, shutdown: threading.Event | None = None) -> None:
    """Joins a group, and calls `handler` for each shard that the worker is given.

    An ordinary function runs in a thread for each shard, and must return when `shard.stopping` is set. A coroutine
    function runs as a task in a new event loop, and is cancelled.

    SIGTERM and Ctrl-C, or `shutdown` if it is given, hand over the shards and make `run` return. It retries for as long
    as the servers are unreachable, and raises `WeirError` if retrying cannot help.
    """
    if shutdown is None and threading.current_thread() is not threading.main_thread():
        raise ValueError("only the main thread gets signals; pass shutdown to weir.run, or use weir.Worker")
    if needs_loop(config, handler):
        if running_loop():
            raise RuntimeError("an event loop is already running; use await weir.serve instead of weir.run")
        asyncio.run(_run_in_loop(config, handler, shutdown))
        return
    worker = Worker(config, handler)
    with _stopped_by_signals(worker.stop, enabled=shutdown is None), worker:
        while not wait([worker.ended], POLL_SECONDS).done and not (shutdown and shutdown.is_set()):
            pass


async def _run_in_loop(config: Config, handler: Handler, shutdown: threading.Event | None) -> None:
    worker = Worker(config, handler)
    with _stopped_by_signals(worker.stop, enabled=shutdown is None):
        await _await_end(worker, shutdown)


async def serve(config: Config, handler: Handler) -> None:
    """Like `run`, but as a task of the running event loop. Cancel that task to hand over the shards."""
    await _await_end(Worker(config, handler), None)


async def _await_end(worker: Worker, shutdown: threading.Event | None) -> None:
    async with worker:
        ended = asyncio.wrap_future(worker.ended)
        ended.add_done_callback(lambda _: ended.exception())  # the end of the block raises it, so asyncio need not warn
        while not ended.done() and not (shutdown and shutdown.is_set()):
            await asyncio.wait([ended], timeout=POLL_SECONDS)


@contextmanager
def _stopped_by_signals(stop: Callable[[], None], enabled: bool) -> Iterator[None]:
    if not enabled:
        yield
        return
    pid = os.getpid()
    received = False

    def on_signal(number: int, _: object) -> None:
        nonlocal received
        if received or os.getpid() != pid:  # a second signal ends the process, and a forked child has no worker
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        received = True
        stop()

    previous = {number: signal.signal(number, on_signal) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        yield
    finally:
        for number, action in previous.items():
            signal.signal(number, action)
