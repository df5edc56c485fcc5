"""A worker, from its first registration to its goodbye."""

import asyncio
import atexit
import inspect
import math
import os
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import NoReturn

from weir._api import Servers
from weir._calls import Caller, is_async
from weir._config import MAX_SECONDS, Config
from weir._ending import Ending
from weir._errors import WeirError, describe
from weir._exits import ExitProof
from weir._incarnation import HandlerHung, Incarnation, Waker
from weir._lag import LagWatch
from weir._lease import IncarnationEnded
from weir._log import log
from weir._membership import Membership
from weir._ownership import Tenure
from weir._pace import Pace
from weir._runner import Handlers
from weir._runtime import require_grpc, require_process, running_loop
from weir._shard import Shard, ownership_of
from weir._survey import Survey
from weir.v1.session_pb2 import RegisterResponse, Watchers

Handler = Callable[[Shard], object]

# The workers of this process that have been started and have not ended. They exit together.
_running: "set[Worker]" = set()
_hung: list[str] = []
# By group, the workers that an error has ended, until the application stops or replaces them.
_failed: "dict[str, Worker]" = {}
# Integrations add functions that raise if no worker may run. The lock orders each addition and each start.
_requirements: list[Callable[[], None]] = []
_starting = threading.Lock()
os.register_at_fork(after_in_child=_running.clear)
os.register_at_fork(after_in_child=_failed.clear)


def running_workers() -> "list[Worker]":
    return sorted(_running.copy(), key=lambda worker: worker.node)


def require_of_workers(requirement: Callable[[], None]) -> None:
    """Calls `requirement` before each worker starts, and at once if one is running."""
    with _starting:
        if _running:
            requirement()
        _requirements.append(requirement)


def has_failed_worker() -> bool:
    return not all(worker._stop_requested for worker in _failed.copy().values())


def _functions(config: Config, handler: Handler) -> list[object]:
    store = (config.failsafe.claim, config.failsafe.confirm) if config.failsafe else ()
    measure = config.lag.measure if config.lag else None
    at_barriers = (config.on_barrier, config.on_checkpoint, config.barrier_committed, config.arrival_value)
    optional = (config.warm_up, *at_barriers, measure, *store)
    return [handler, *(function for function in optional if function is not None)]


def needs_loop(config: Config, handler: Handler) -> bool:
    return any(map(is_async, _functions(config, handler)))


def _check_functions(config: Config, handler: Handler) -> None:
    if config.failsafe and not (config.failsafe.claim and config.failsafe.confirm):
        raise ValueError("failsafe mode needs both claim and confirm; for SQL, use weir.sql.Database.failsafe")
    for function in _functions(config, handler):
        if not callable(function):
            raise TypeError(f"{function!r} is not a function; pass the function itself, without calling it")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"a call of {function!r} would run none of its code; remove its yield")
    if is_async(config.exit):
        raise TypeError("exit must be an ordinary function, because a hung handler may block the event loop")


def _watchers(config: Config) -> Watchers:
    deadline = config.progress_deadline or 0
    return Watchers(
        progress_deadline_ms=math.ceil(deadline * 1000) if deadline < MAX_SECONDS else 0,
        lag_limit_ms=int(config.lag.limit * 1000) if config.lag else 0,
    )


class Worker:
    """A worker that runs in the background, as in a web application or a test. Most programs need only `weir.run`.

    In `with` or `async with`, it starts on entry, and hands over its shards on exit. Coroutine functions run in the
    event loop that starts the worker, and need `async with`.
    """

    def __init__(self, config: Config, handler: Handler) -> None:
        _check_functions(config, handler)
        self._pid = os.getpid()
        self._needs_loop = needs_loop(config, handler)
        self._loop = running_loop() if self._needs_loop else None
        self._hung = ""
        self._config = config
        self._waker = Waker()
        self._servers = Servers(config)
        self._proof = ExitProof(config, self._servers)
        self._membership = Membership(config, self._servers, self._proof.boot_id)
        self._handlers = Handlers(config, self._proof.attribute(handler), Caller(None, self._waker.wake), self._on_hung)
        self._incarnation: Incarnation | None = None
        self._lapses = 0  # of earlier incarnations
        self._stop_requested = False
        self._left = threading.Event()
        self.ended: Future[None] = Ending()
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
        if incarnation is None or self._is_stopping() or os.getpid() != self._pid:
            return False
        period = incarnation.lease.period
        # In failsafe mode, no shard follows the last one that has failed.
        out_of_work = self._handlers.last_failed and not self.shards
        return period.valid() or (period.within_limit() and not period.refuted and not out_of_work)

    def start(self) -> "Worker":
        """Joins the group in the background. It retries for as long as the servers are unreachable."""
        require_process(self._pid, "worker")
        if self.ended.running() or self.ended.done():
            raise RuntimeError("this worker has been started before, and runs only once; create a new Worker")
        if self._needs_loop:
            self._loop = running_loop() or self._loop
            if self._loop is None:
                raise RuntimeError("coroutine functions need a running event loop; use async with, or weir.run")
            self._handlers.caller = Caller(self._loop, self._waker.wake)
        with _starting:
            for requirement in _requirements:
                requirement()
            require_grpc()
            log.start()
            self.ended.set_running_or_notify_cancel()
            _running.add(self)
        _failed.pop(self.group, None)
        # Exit functions run in reverse order, so the handlers stop before anything that was set up for them is closed.
        atexit.unregister(_hand_over_at_exit)
        atexit.register(_hand_over_at_exit)
        threading.Thread(target=self._run, name="weir worker", daemon=True).start()
        Survey(self._config, self._servers).start(until=self._left)
        if self._config.lag:
            LagWatch(self._config.lag, self._handlers.caller, lambda: self.shards).start(until=self._left)
        return self

    def stop(self) -> None:
        """Begins a graceful shutdown, and returns at once. A signal handler may call this."""
        self._stop_requested = True
        self._waker.wake()

    def __enter__(self) -> "Worker":
        if self._needs_loop and running_loop():
            raise TypeError("the end of a with block would block the event loop that the handlers need; use async with")
        return self.start()

    def __exit__(self, *_: object) -> None:
        if os.getpid() == self._pid:  # in a forked child, no thread would end the worker
            self.stop()
            self.ended.result()

    async def __aenter__(self) -> "Worker":
        return self.start()

    async def __aexit__(self, *_: object) -> None:
        """Postpones a cancellation until the handlers have returned, because they need the event loop until then."""
        if os.getpid() != self._pid:
            return
        self.stop()
        ended = asyncio.wrap_future(self.ended)
        cancellation = None
        while not ended.done():
            try:
                await asyncio.wait([ended])
            except asyncio.CancelledError as error:
                cancellation = error
        ended.result()
        if cancellation:
            raise cancellation

    def _is_stopping(self) -> bool:
        return self._stop_requested or bool(_hung or self._hung) or (self._loop is not None and self._loop.is_closed())

    def _on_hung(self, shard: str, detail: str) -> None:
        """Python cannot stop a thread, and the shard must not be reported as stopped while its handler can write."""
        if not self._hung:
            self._proof.hung(shard, detail)
            self._hung = detail
        if not self._config.exit:
            _hung.append(detail)
        log.critical("HANDLER_HUNG: %s; handing over all other shards, and then exiting", detail)

    def _run(self) -> None:
        error = None
        try:
            self._work_and_leave()
        except BaseException as cause:
            error = cause
            _failed[self.group] = self
            log.error("the worker %s has ended, and gets no more shards: %s", self.node, describe(cause),
                      exc_info=None if isinstance(cause, WeirError) else cause)
        log.flush()
        if _hung:  # the program must not end by itself, with status 0 and in the middle of another worker's handover
            _exit_process()
        _running.discard(self)
        if error:
            self.ended.set_exception(error)
        else:
            self.ended.set_result(None)

    def _work_and_leave(self) -> None:
        try:
            with suppress(HandlerHung):
                self._work()
        finally:
            self._left.set()
            self._servers.close()
        if self._hung and self._config.exit:
            error = WeirError("HANDLER_HUNG", self._hung)
            log.flush()
            self._config.exit(error)
            raise error
        if not self._stop_requested and not _hung:
            raise RuntimeError("the handlers' event loop was closed before the worker was stopped; use async with")

    def _work(self) -> None:
        self._proof.join()
        released = True
        try:
            while registered := self._membership.register(self._is_stopping, self._waker.sleep, self._pace()):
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
            wake=self._waker.wake, forbid_ddl=self._config.forbid_ddl,
            watchers=_watchers(self._config),
            resizable=self._config.resizable, trace=self._config.trace, arrival_value=self._config.arrival_value,
            has_action=self._config.on_barrier is not None, barrier_committed=self._config.barrier_committed,
            stop_grace=self._config.stop_grace,
            schedule_clock=self._config._schedule_clock,
        )
        self._lapses += self._incarnation.lapses if self._incarnation else 0
        previous = self._pace()
        self._incarnation = Incarnation(registered, tenure, self._handlers, self._servers, self._waker)
        if previous:
            self._incarnation.pace.inherit(previous)
        try:
            self._incarnation.run(self._is_stopping)
        finally:
            self._membership.observe_generation(self._incarnation.highest_generation())

    def _pace(self) -> Pace | None:
        return self._incarnation.pace if self._incarnation else None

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


def _hand_over_at_exit() -> None:
    """A server that recycles its processes stops no worker. The cluster would count each such exit as a crash."""
    hand_over(running_workers())


def hand_over(workers: list[Worker]) -> None:
    """Stops workers and waits for them. If their event loop is idle, it runs that loop meanwhile."""
    for worker in workers:
        worker.stop()
    for worker in workers:
        loop = worker._loop
        if loop and not loop.is_running() and not loop.is_closed():
            with suppress(Exception):  # it has been logged
                loop.run_until_complete(worker.__aexit__())
        worker.ended.exception()


def _exit_process() -> NoReturn:
    for worker in running_workers():
        worker._left.wait()
    try:
        print(f"weir: exiting: HANDLER_HUNG: {_hung[0]}", file=sys.stderr, flush=True)
    finally:
        os._exit(1)
