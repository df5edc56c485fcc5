"""A local cluster and a fake shard for tests. With the package installed, pytest has the fixture `weir_cluster`."""

import asyncio
import contextlib
import inspect
import json
import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

import pytest

from weir._api import Servers
from weir._config import Config
from weir._errors import WeirError
from weir._fake_shard import FakeShard
from weir._fence_check import check_fence
from weir._partition import Link
from weir._runtime import running_loop
from weir._sql.schedule_clock import ScheduleClock
from weir._worker import Handler, Worker, hand_over, needs_loop, running_workers
from weir.v1 import nodes_pb2 as nodes

__all__ = ["Cluster", "FakeShard", "check_fence", "eventually", "weir_cluster", "weir_servers"]

T = TypeVar("T")

TIMEOUT = 30.0
# Why a link is cut.
_OUTAGE, _CUT_LEASE = "outage", "cut lease"


def eventually(condition: Callable[[], T], timeout: float = TIMEOUT) -> T:
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the condition has not come true within {timeout:g} s")
        time.sleep(0.02)
    if inspect.isawaitable(result):
        raise TypeError("the condition has returned an awaitable, which is always true; use an ordinary function")
    return result


def _binary() -> str:
    binary = os.environ.get("WEIR_BINARY") or shutil.which("weir")
    if not binary:
        raise FileNotFoundError("the weir command is missing; put it in the PATH, or set WEIR_BINARY")
    return binary


def _environment() -> dict[str, str]:
    """Leaves out the settings for the developer's real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("WEIR_")}


def _holds_lease(worker: Worker) -> bool:
    return bool(worker.metrics()["weir_worker_lease_held", ""])


def _refuse_to_block(method: str) -> None:
    loop = running_loop()
    if loop and any(worker._loop is loop for worker in running_workers()):
        raise RuntimeError(f"{method} would block the event loop that the handlers need; "
                           f"use await asyncio.to_thread(weir_cluster.{method}, ...)")


class Cluster:
    """One test's use of a real server on loopback. Its workers are stopped and its groups removed afterwards."""

    def __init__(self, servers: list[str]) -> None:
        self.servers = servers
        self._workers: dict[Worker, Link] = {}
        self._links: list[Link] = []
        self._in_outage = False
        self._clock = ScheduleClock()
        self._hung: list[WeirError] = []
        self._loop: asyncio.AbstractEventLoop | None = None

    def config(self, group: str, **settings: Any) -> Config:
        """Returns the settings for a worker or a router of this cluster. A hung handler then fails the test."""
        return self._config(Link(), group, settings)

    def _config(self, link: Link, group: str, settings: dict[str, Any]) -> Config:
        self._links.append(link)
        if self._in_outage:
            link.cut(_OUTAGE)
        settings = {"servers": self.servers, "tls": None, "exit": self._hung.append, **settings}
        return Config(group, _link=link, _schedule_clock=self._clock, **settings)

    def start(self, handler: Handler, group: str, **settings: Any) -> Worker:
        """Starts a worker in the background. `settings` are further fields of `Config`.

        Coroutine functions run in the caller's event loop, or if there is none, in one of the cluster's.
        """
        link = Link()
        config = self._config(link, group, settings)
        worker = Worker(config, handler)
        if needs_loop(config, handler) and not running_loop():
            asyncio.run_coroutine_threadsafe(worker.__aenter__(), self._own_loop()).result(TIMEOUT)
        else:
            worker.start()
        self._workers[worker] = link
        return worker

    def _own_loop(self) -> asyncio.AbstractEventLoop:
        def run(loop: asyncio.AbstractEventLoop) -> None:
            with contextlib.closing(loop):
                loop.run_forever()

        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=run, args=(self._loop,), name="weir test loop", daemon=True).start()
        return self._loop

    def command(self, *arguments: str) -> Any:
        """Runs the weir command, such as `command("group", "pause", "outbox")`, and returns its JSON output."""
        line = [_binary(), *arguments, "--servers", ",".join(self.servers), "--output", "json"]
        result = subprocess.run(line, capture_output=True, text=True, env=_environment())
        if result.returncode:
            raise RuntimeError(f"weir {' '.join(arguments)} has failed: {result.stderr}{result.stdout}")
        return json.loads(result.stdout)

    def move(self, shard: str, to: Worker) -> None:
        """Moves a shard to a worker, and waits until it runs there."""
        _refuse_to_block("move")
        eventually(lambda: to.ready)
        self.command("group", "move", to.group, shard, "--to", to.node, "--wait", "--for", f"{TIMEOUT:g}s")

    def owner(self, group: str, shard: str) -> Worker | None:
        """Waits until a shard runs, and returns its worker, or None if that is not from `start`."""
        _refuse_to_block("owner")
        node = eventually(lambda: self._running_shards(group).get(shard))
        return next((worker for worker in reversed(self._workers) if worker.node == node), None)

    def resize(self, group: str, count: int) -> None:
        """Changes a group's count, and waits until all its new shards run. Its workers need `resizable=True`."""
        _refuse_to_block("resize")
        eventually(lambda: self._running_shards(group))
        self.command("group", "resize", group, "--shards", str(count), "--wait", "--for", f"{TIMEOUT:g}s")
        eventually(lambda: len(self._running_shards(group)) == count)

    def set_time(self, time: datetime) -> None:
        """Stops the clock of all schedules at a time, in place of the database's clock. Nothing else sees it."""
        self._clock.set(time)

    def await_schedule(self, group: str, shard: str, name: str) -> None:
        """Waits until a shard's schedule has committed all periods that have ended, by `set_time` or else by now."""
        _refuse_to_block("await_schedule")
        until = self._clock.read()
        eventually(lambda: self._clock.has_passed((group, shard, name), until))

    def _running_shards(self, group: str) -> dict[str, str]:
        """Returns the node of each. The group's first worker may have yet to create it."""
        if not any(listed["name"] == group for listed in self.command("group", "list").get("groups", [])):
            return {}
        shards = self.command("group", "shards", group).get("shards", [])
        return {shard["name"]: shard["node"] for shard in shards if shard.get("phase") == "running"}

    def begin_outage(self) -> None:
        """Cuts off this process's workers and routers, and waits until those from `start` have no lease.

        Handlers then keep running only with `Config.failsafe`. `command` still reaches the server.
        """
        _refuse_to_block("begin_outage")
        self._in_outage = True
        for link in self._links:
            link.cut(_OUTAGE)
        eventually(lambda: not any(map(_holds_lease, self._workers)), 2 * TIMEOUT)

    def end_outage(self) -> None:
        """Waits until each worker from `start` holds a lease again, unless it has ended or its lease is cut."""
        _refuse_to_block("end_outage")
        self._in_outage = False
        for link in self._links:
            link.restore(_OUTAGE)
        for worker in self._workers:
            self._await_lease(worker)

    def cut_lease(self, worker: Worker) -> None:
        """Cuts off a worker from `start`, and waits until the cluster has expired it.

        Its shards are then reassigned even if its handlers have not returned. With `Config.failsafe`, they run until
        successors have claimed them, and the group needs another worker.
        """
        _refuse_to_block("cut_lease")
        self._await_lease(worker)
        self._workers[worker].cut(_CUT_LEASE)
        request = nodes.GetNodeRequest(name=worker.node)
        with contextlib.closing(Servers(Config(worker.group, servers=self.servers, tls=None))) as servers:
            def is_expired() -> bool:
                node = servers.insist("Nodes/GetNode", request, nodes.GetNodeResponse, TIMEOUT).node
                return node.status not in (nodes.NODE_STATUS_LIVE, nodes.NODE_STATUS_FENCED)

            eventually(is_expired, 2 * TIMEOUT)

    def reconnect(self, worker: Worker) -> None:
        """Undoes `cut_lease`, and waits until the worker has joined its group again."""
        _refuse_to_block("reconnect")
        self._workers[worker].restore(_CUT_LEASE)
        self._await_lease(worker)

    def _await_lease(self, worker: Worker) -> None:
        eventually(lambda: self._workers[worker].causes or worker.ended.done() or _holds_lease(worker))

    def close(self) -> None:
        """Cleans up, and then raises if a handler has exceeded its `stop_grace`."""
        _refuse_to_block("close")
        for link in self._links:
            link.causes.clear()
        others = [w for w in running_workers() if isinstance(own := w._config._link, Link) and own in self._links]
        hand_over([*self._workers, *others])
        if self._loop:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._loop = None
        for group in self.command("group", "list").get("groups", []):
            self.command("group", "remove", group["name"])
        eventually(lambda: not self.command("group", "list").get("groups"), 2 * TIMEOUT)
        if self._hung:
            raise self._hung[0]


def _await_servers(directory: Path, process: "subprocess.Popen[bytes]") -> list[str]:
    def listed() -> list[str]:
        if process.poll() is not None:
            raise RuntimeError(f"weir dev has exited: {(directory.parent / 'log').read_text()}")
        state = directory / "weir-dev.json"
        return list(json.loads(state.read_text())["servers"]) if state.exists() else []

    servers = eventually(listed)
    Cluster(servers).command("cluster", "upgrade", "--timeout", f"{TIMEOUT:g}s")
    return servers


@contextlib.contextmanager
def _ended_with_this_process(pid: int) -> Iterator[None]:
    """If pytest is killed, no cleanup runs. The kernel still closes its pipes, and a shell waits for that."""
    line = ["sh", "-c", f"read -r line; kill {pid}"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as shell:
        try:
            yield
        finally:
            shell.kill()


@contextlib.contextmanager
def _dev_server(directory: Path, servers: int = 1) -> Iterator[list[str]]:
    line = [_binary(), "dev", "--dir", str(directory / "cluster"), "--agents", "0", "--port", "0"]
    line += ["--servers", str(servers)]
    with (directory / "log").open("wb") as log:
        with subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environment()) as process:
            try:
                with _ended_with_this_process(process.pid):
                    yield _await_servers(directory / "cluster", process)
            finally:
                process.terminate()


@pytest.fixture(scope="session")
def weir_servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[str]]:
    """Starts `weir dev` with one server for all tests, and yields its address."""
    with _dev_server(tmp_path_factory.mktemp("weir")) as servers:
        yield servers


@pytest.fixture
def weir_cluster(weir_servers: list[str]) -> Iterator[Cluster]:
    """A cluster without groups."""
    cluster = Cluster(weir_servers)
    yield cluster
    cluster.close()
