"""A worker, from its first registration to its goodbye."""

import asyncio
import logging
import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import NoReturn

from weir._api import Servers
from weir._calls import Caller, is_async
from weir._config import Config
from weir._exits import ExitProof
from weir._incarnation import HandlerHung, Incarnation, Waker
from weir._lease import IncarnationEnded
from weir._membership import Membership
from weir._runner import Handlers
from weir._shard import Shard, Tenure, ownership_of
from weir._survey import Survey
from weir.v1.session_pb2 import RegisterResponse

log = logging.getLogger("weir")

Handler = Callable[[Shard], object]

# The workers of this process that have been started and have not ended. They exit together.
_running: "set[Worker]" = set()
_hung: list[str] = []
os.register_at_fork(after_in_child=_running.clear)


def running_workers() -> "list[Worker]":
    return sorted(_running.copy(), key=lambda worker: worker.node)


def needs_loop(config: Config, handler: Handler) -> bool:
    store = (config.failsafe.claim, config.failsafe.confirm) if config.failsafe else ()
    return any(is_async(function) for function in (handler, config.warm_up, *store))


class Worker:
    """A worker that runs in the background, as in a web application or a test. Most programs need only `weir.run`.

    As a context manager, it starts on entry, and hands over its shards on exit. A coroutine function as the handler or
    in the settings needs a running event loop when the worker is created.
    """

    def __init__(self, config: Config, handler: Handler) -> None:
        if config.failsafe and not (config.failsafe.claim and config.failsafe.confirm):
            raise ValueError("failsafe mode needs both claim and confirm; for SQL, use weir.sql.Database.failsafe")
        loop = asyncio.get_running_loop() if needs_loop(config, handler) else None
        self._config = config
        self._waker = Waker()
        self._servers = Servers(config)
        self._proof = ExitProof(config, self._servers)
        self._membership = Membership(config, self._servers, self._proof.boot_id)
        self._handlers = Handlers(config, handler, Caller(loop, self._waker.wake), _shut_down_process)
        self._incarnation: Incarnation | None = None
        self._lapses = 0  # of earlier incarnations
        self._stop_requested = False
        self._left = threading.Event()
        self.ended: Future[None] = Future()
        """Completes when the worker has ended. It has an exception if that was for an error."""

    @property
    def group(self) -> str:
        return self._config.group

    @property
    def node(self) -> str:
        """The name under which the cluster lists the worker, GROUP/NAME."""
        return self._membership.node

    @property
    def shards(self) -> list[Shard]:
        """The shards whose handlers have not returned."""
        incarnation = self._incarnation
        return incarnation.placements.shards() if incarnation else []

    @property
    def ready(self) -> bool:
        """Whether the worker holds a lease or is in failsafe mode, and is not shutting down. A standby is ready."""
        incarnation = self._incarnation
        if incarnation is None or self._stop_requested:
            return False
        period = incarnation.lease.period
        # In failsafe mode, no shard follows the last one that has failed.
        out_of_work = self._handlers.last_failed and not self.shards
        return period.valid() or (period.within_limit() and not period.refuted and not out_of_work)

    def start(self) -> "Worker":
        """Joins the group in the background. It retries for as long as the servers are unreachable."""
        self.ended.set_running_or_notify_cancel()
        _running.add(self)
        threading.Thread(target=self._run, name="weir worker", daemon=True).start()
        Survey(self._config, self._servers).start(until=self._left)
        return self

    def stop(self) -> None:
        """Begins a graceful shutdown, and returns at once. A signal handler may call this."""
        self._stop_requested = True
        self._waker.wake()

    def __enter__(self) -> "Worker":
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.ended.result()

    def _is_stopping(self) -> bool:
        return self._stop_requested or bool(_hung)

    def _run(self) -> None:
        error = None
        try:
            self._work()
        except HandlerHung:
            pass
        except BaseException as cause:
            error = cause
        self._left.set()
        self._servers.close()
        if _hung:  # the program must not end by itself, with status 0 and in the middle of another worker's handover
            _exit_process()
        _running.discard(self)
        if error:
            self.ended.set_exception(error)
        else:
            self.ended.set_result(None)

    def _work(self) -> None:
        self._proof.join()
        released = True
        try:
            while registered := self._membership.register(self._is_stopping, self._waker.sleep):
                released = False
                self._proof.record(self.node, registered.incarnation)
                try:
                    self._serve(registered)
                except IncarnationEnded as cause:
                    log.warning("the incarnation of %s has ended; registering again: %s", self.node, cause)
                finally:
                    if not self.shards:  # or else a hung handler can still write
                        released = self._membership.goodbye(registered)
        finally:
            self._proof.leave(released)

    def _serve(self, registered: RegisterResponse) -> None:
        log.info("registered as %s, incarnation %d", self.node, registered.incarnation)
        tenure = Tenure(
            cluster=registered.cluster, node=self.node, lease=registered.lease_ms / 1000,
            max_write=self._config.max_write, progress_deadline=self._config.progress_deadline,
            wake=self._waker.wake, lowest_token=self._membership.lowest_token,
        )
        self._lapses += self._incarnation.lapses if self._incarnation else 0
        self._incarnation = Incarnation(registered, tenure, self._handlers, self._servers, self._waker)
        try:
            self._incarnation.run(self._is_stopping)
        finally:
            self._membership.observe_generation(self._incarnation.highest_generation())

    def metrics(self) -> dict[tuple[str, str], float]:
        """Returns the values of the worker metrics in docs/reference/metrics.md, by name and label `reason`."""
        incarnation = self._incarnation
        shards = self.shards
        stalled = {shard for shard in shards if ownership_of(shard).stall()}
        values = {
            "lease_held": int(incarnation is not None and incarnation.lease.period.valid()),
            "failsafe": int(incarnation is not None and incarnation.lease.period.in_failsafe()),
            "lease_left_seconds": incarnation.lease.period.remaining() if incarnation else 0,
            "lease_lapses_total": self._lapses + (incarnation.lapses if incarnation else 0),
            "shards": len(shards),
            "working_shards": sum(not ownership_of(shard).loss() and shard not in stalled for shard in shards),
            "stalled_shards": len(stalled),
            "load_total": self._handlers.load,
            "handler_starts_total": self._handlers.starts,
        }
        failures = {("weir_worker_handler_failures_total", k): n for k, n in dict(self._handlers.failures).items()}
        return {**{(f"weir_worker_{name}", ""): value for name, value in values.items()}, **failures}


def _shut_down_process(detail: str) -> None:
    """Python cannot stop a thread, and the shard must not be reported as stopped while its handler can write."""
    _hung.append(detail)
    for worker in running_workers():
        worker.stop()
    log.critical("HANDLER_HUNG: %s; handing over all other shards, and then exiting", detail)


def _exit_process() -> NoReturn:
    for worker in running_workers():
        worker._left.wait()
    try:
        print(f"weir: exiting: HANDLER_HUNG: {_hung[0]}", file=sys.stderr, flush=True)
    finally:
        os._exit(1)
