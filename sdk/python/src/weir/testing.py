"""A local cluster for tests. With the package installed, pytest has the fixture `weir_cluster`."""

import contextlib
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

import pytest

from weir._api import Servers
from weir._config import Config
from weir._partition import Link
from weir._worker import Handler, Worker
from weir.v1 import nodes_pb2 as nodes

__all__ = ["Cluster", "eventually", "weir_cluster", "weir_servers"]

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


class Cluster:
    """One test's use of a real server on loopback. Its workers are stopped and its groups removed afterwards."""

    def __init__(self, servers: list[str]) -> None:
        self.servers = servers
        self._workers: dict[Worker, Link] = {}
        self._links: list[Link] = []
        self._in_outage = False

    def config(self, group: str, **settings: Any) -> Config:
        """Returns the settings for a worker or a router of this cluster."""
        return self._config(Link(), group, settings)

    def _config(self, link: Link, group: str, settings: dict[str, Any]) -> Config:
        self._links.append(link)
        if self._in_outage:
            link.cut(_OUTAGE)
        settings = {"servers": self.servers, "tls": None, **settings}
        return Config(group, _link=link, **settings)

    def start(self, handler: Handler, group: str, **settings: Any) -> Worker:
        """Starts a worker in the background. `settings` are further fields of `Config`."""
        link = Link()
        worker = Worker(self._config(link, group, settings), handler).start()
        self._workers[worker] = link
        return worker

    def command(self, *arguments: str) -> Any:
        """Runs the weir command, such as `command("group", "pause", "outbox")`, and returns its JSON output."""
        line = [_binary(), *arguments, "--servers", ",".join(self.servers), "--output", "json"]
        result = subprocess.run(line, capture_output=True, text=True, env=_environment())
        if result.returncode:
            raise RuntimeError(f"weir {' '.join(arguments)} has failed: {result.stderr}{result.stdout}")
        return json.loads(result.stdout)

    def move(self, shard: str, to: Worker) -> None:
        """Moves a shard to a worker, and waits until it runs there."""
        eventually(lambda: to.ready)
        self.command("group", "move", to.group, shard, "--to", to.node, "--wait", "--for", f"{TIMEOUT:g}s")

    def begin_outage(self) -> None:
        """Cuts off this process's workers and routers, and waits until those from `start` have no lease.

        Handlers then keep running only with `Config.failsafe`. `command` still reaches the server.
        """
        self._in_outage = True
        for link in self._links:
            link.cut(_OUTAGE)
        eventually(lambda: not any(map(_holds_lease, self._workers)), 2 * TIMEOUT)

    def end_outage(self) -> None:
        """Waits until each worker from `start` holds a lease again, unless it has ended or its lease is cut."""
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
        self._workers[worker].restore(_CUT_LEASE)
        self._await_lease(worker)

    def _await_lease(self, worker: Worker) -> None:
        eventually(lambda: self._workers[worker].causes or worker.ended.done() or _holds_lease(worker))

    def close(self) -> None:
        for link in self._links:
            link.causes.clear()
        for worker in self._workers:
            worker.stop()
        for worker in self._workers:
            worker.ended.exception(TIMEOUT)
        for group in self.command("group", "list").get("groups", []):
            self.command("group", "remove", group["name"])
        eventually(lambda: not self.command("group", "list").get("groups"))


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
def _dev_server(directory: Path, servers: int = 1) -> Iterator[list[str]]:
    line = [_binary(), "dev", "--dir", str(directory / "cluster"), "--agents", "0", "--port", "0"]
    line += ["--servers", str(servers)]
    with (directory / "log").open("wb") as log:
        with subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environment()) as process:
            try:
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
