"""Declares a group's shards, requests its barriers, and reads its watermark."""

import asyncio
import math
import os
import time
from collections.abc import Awaitable, Callable, Generator, Iterable
from typing import Any, TypeVar

from weir._action import INTERVAL_NAME
from weir._api import Servers, backoff, is_retryable, new_header
from weir._arrival import Arrival, Barrier
from weir._config import Config
from weir._errors import BarrierCanceled, WeirError
from weir._lease import now
from weir._runtime import require_grpc, require_process
from weir.v1 import group_barriers_pb2 as pb
from weir.v1.groups_pb2 import GetGroupRequest, GetGroupResponse, SetShardsRequest, SetShardsResponse

T = TypeVar("T")
# Yields before each further call to the servers, so that a task can be cancelled there.
Calls = Generator[None, None, T]

# How long a server may hold a call. It must respond well within the timeout of one attempt.
WAIT_STEP = 1.0
# For how long a request waits for one of the interval's checkpoints.
TURN_PATIENCE = 60.0


def _until(timeout: float | None) -> float:
    return math.inf if timeout is None else now() + timeout


def _combined(first: SetShardsResponse, second: SetShardsResponse) -> SetShardsResponse:
    """Describes both calls of a sync. The second drops nothing, so it needs no third."""
    second.added[:] = [*first.added, *second.added]
    second.dropped[:] = first.dropped
    return second


def _wait_ms(until: float) -> int:
    return max(int(min(WAIT_STEP, until - now()) * 1000), 1)


def _result(barrier: pb.GroupBarrier) -> Barrier:
    """Returns only a completed barrier that has all its values."""
    if barrier.state != pb.GROUP_BARRIER_STATE_COMPLETED:
        begun = "; check whether its action, which had begun, has committed" if barrier.begun else ""
        if barrier.cancel_code == "store_restarted":
            begun = "; the shards open it again" if barrier.found_in_stream else "; request it again"
        raise BarrierCanceled.of(barrier.name, barrier.cancel_cause + begun, barrier.cancel_code)
    if barrier.arrivals_status != pb.ARRIVALS_STATUS_COMPLETE:
        remedy = ("its name was used earlier, and only a group's last few barriers keep theirs; "
                  "for current values, request one with another name")
        if barrier.arrivals_status == pb.ARRIVALS_STATUS_WITHHELD:
            remedy = "only the group's operators and workers are shown them; use an operator's certificate"
        raise WeirError("BARRIER_VALUES_UNAVAILABLE",
                        f"the barrier {barrier.name!r} has completed, but its values are not available: {remedy}")
    arrivals = tuple(Arrival(a.shard, a.count, a.value) for a in barrier.arrivals)
    return Barrier(barrier.name, arrivals, sequence=barrier.number)


class _Requests:
    """The calls that both clients make."""

    def __init__(self, config: Config) -> None:
        require_grpc()
        self.servers = Servers(config)
        self._group = config.group
        self._pid = os.getpid()

    def _call(self, method: str, request: Any, response_type: type[T], until: float) -> Calls[T]:
        """Retries with the same request id, so a change is applied once."""
        require_process(self._pid, "client")
        failures = 0
        while True:
            try:
                return self.servers.call(f"Groups/{method}", request, response_type)
            except WeirError as error:
                if not is_retryable(error):
                    raise
                if now() >= until:
                    raise TimeoutError(f"no server has responded in time: {error}") from error
            failures += 1
            time.sleep(backoff(failures, 0.1, 0.5))
            yield

    def index(self, until: float) -> Calls[int]:
        request = GetGroupRequest(name=self._group, settings_only=True)
        response = yield from self._call("GetGroup", request, GetGroupResponse, until)
        return int(response.header.index)

    def set_shards(
        self, names: Iterable[str], allow_drop: bool, dry_run: bool, seen_index: int, until: float,
    ) -> Calls[SetShardsResponse]:
        if names is None or isinstance(names, (str, bytes)):  # protobuf would take None for an empty list
            raise TypeError(f"the names of the shards must be a list of strings, not {names!r}")
        request = SetShardsRequest(
            header=new_header(), group=self._group, shards=names, allow_drop=allow_drop, dry_run=dry_run,
            seen_index=seen_index,
        )
        return self._call("SetShards", request, SetShardsResponse, until)

    def request_barrier(self, name: str, deadline: float | None, until: float, checkpoint: bool) -> Calls[Barrier]:
        if deadline is not None and not deadline > 0:
            raise ValueError("the deadline of a barrier must be positive")
        request = pb.RequestBarrierRequest(
            header=new_header(), group=self._group, name=name, timeout_ms=math.ceil((deadline or 0) * 1000),
            checkpoint=checkpoint,
        )
        patient_until = min(until, now() + TURN_PATIENCE)
        while True:
            try:  # the server holds the request back while one of the interval's checkpoints is open
                response = yield from self._call("RequestBarrier", request, pb.RequestBarrierResponse, until)
            except WeirError as error:
                if error.reason != "BARRIER_OPEN" or now() >= patient_until:
                    raise
                found = yield from self._call("GetGroup", GetGroupRequest(name=self._group), GetGroupResponse, until)
                if found.group.HasField("barrier") and not INTERVAL_NAME.fullmatch(found.group.barrier.name):
                    raise
                request.header.CopyFrom(new_header())
                yield
            else:
                return (yield from self.follow(response.barrier, until))

    def follow(self, barrier: pb.GroupBarrier, until: float) -> Calls[Barrier]:
        """Once it knows the barrier's number, a later barrier of the same name cannot be taken for it."""
        while not barrier.ended_at:
            yield
            request = pb.GetGroupBarrierRequest(
                group=self._group, name=barrier.name, number=barrier.number, wait_ms=_wait_ms(until),
            )
            response = yield from self._call("GetGroupBarrier", request, pb.GetGroupBarrierResponse, until)
            if response.HasField("barrier"):
                barrier = response.barrier
            if not barrier.ended_at and now() >= until:
                cause = f"it waits for {barrier.waits_for}" if barrier.waits_for else "nobody has opened it"
                raise TimeoutError(f"the barrier {barrier.name!r} has not ended: {cause}")
        return _result(barrier)

    def cancel_barrier(self, name: str, force: bool, until: float) -> Calls[None]:
        request = pb.CancelBarrierRequest(header=new_header(), group=self._group, name=name, force=force)
        yield from self._call("CancelBarrier", request, pb.CancelBarrierResponse, until)

    def watermark(self, at_least: int, until: float) -> Calls[int]:
        while True:
            wait_ms = _wait_ms(until) if at_least > 0 else 0
            request = pb.GetWatermarkRequest(group=self._group, at_least=at_least, wait_ms=wait_ms)
            response = yield from self._call("GetWatermark", request, pb.GetWatermarkResponse, until)
            if response.watermark >= at_least:
                return int(response.watermark)
            if now() >= until:
                cause = f": {response.holder.detail}" if response.holder.detail else ""
                raise TimeoutError(f"the watermark is {response.watermark}, and has not reached {at_least}{cause}")
            yield


def _step(calls: Calls[T]) -> list[T]:
    """Returns the result, or nothing if there are further calls."""
    try:
        next(calls)
    except StopIteration as end:
        return [end.value]
    return []


def _block(calls: Calls[T]) -> T:
    while not (result := _step(calls)):
        pass
    return result[0]


async def _suspend(calls: Calls[T]) -> T:
    while not (result := await asyncio.to_thread(_step, calls)):
        pass
    return result[0]


class Client:
    """Declares the shards of the group in its `Config`, requests barriers and reads the watermark, in any thread.

    Each method raises TimeoutError after `timeout` seconds. A request or a cancellation may then still take effect.
    """

    def __init__(self, config: Config) -> None:
        self._requests = _Requests(config)

    def close(self) -> None:
        self._requests.servers.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def set_shards(
        self, names: Iterable[str], *, allow_drop: bool = False, dry_run: bool = False, timeout: float | None = 30.0,
    ) -> SetShardsResponse:
        """Adds the named shards that the group lacks, and returns the difference. The call is idempotent.

        Only `allow_drop` removes the shards that are not listed, which a worker's certificate may not do. If others may
        add shards meanwhile, drop with `sync_shards` instead.
        """
        return _block(self._requests.set_shards(names, allow_drop, dry_run, 0, _until(timeout)))

    def sync_shards(
        self, list_names: Callable[[], Iterable[str]], *, allow_drop: bool = False, dry_run: bool = False,
        timeout: float | None = 30.0,
    ) -> SetShardsResponse:
        """Is `set_shards` for the result of a function, and drops no shard that is created after that was called.

        A tenant who returns under the same name may still have its old shard. So with `allow_drop`, this calls the
        function again, and adds the missing shards. Repeat a call that has failed or was interrupted.
        """
        until = _until(timeout)
        seen = _block(self._requests.index(until))
        first = _block(self._requests.set_shards(list_names(), allow_drop, dry_run, seen, until))
        if dry_run or not allow_drop:  # the response to a repeated request names no dropped shard
            return first
        return _combined(first, _block(self._requests.set_shards(list_names(), False, False, 0, until)))

    def request_barrier(self, name: str, *, deadline: float | None = None, timeout: float | None = None) -> Barrier:
        """Opens a barrier, and waits for it like `wait_barrier`. A name that the group remembers is the same barrier.

        The cluster cancels it unless its action begins within `deadline` seconds, or by default the policy's deadline.
        """
        return _block(self._requests.request_barrier(name, deadline, _until(timeout), checkpoint=False))

    def request_checkpoint(self, name: str, *, deadline: float | None = None, timeout: float | None = None) -> Barrier:
        """Is `request_barrier` for a checkpoint, at which no shard waits."""
        return _block(self._requests.request_barrier(name, deadline, _until(timeout), checkpoint=True))

    def wait_barrier(self, name: str, *, timeout: float | None = None) -> Barrier:
        """Returns a barrier once it has completed, or raises `BarrierCanceled`. It need not have been opened yet."""
        return _block(self._requests.follow(pb.GroupBarrier(name=name), _until(timeout)))

    def cancel_barrier(self, name: str, *, force: bool = False, timeout: float | None = 10.0) -> None:
        """Ends a barrier without its action. If that has begun, this needs `force`, and the action may still commit."""
        _block(self._requests.cancel_barrier(name, force, _until(timeout)))

    def watermark(self, *, timeout: float | None = 10.0) -> int:
        """Returns the number that every shard has reached. It is 0 until each has reported one."""
        return self.wait_watermark(0, timeout=timeout)

    def wait_watermark(self, at_least: int, *, timeout: float | None = None) -> int:
        """Returns the watermark once it is at least the given number."""
        return _block(self._requests.watermark(at_least, _until(timeout)))


class AsyncClient:
    """A `Client` for asyncio. A call that waits occupies a thread of the default executor."""

    def __init__(self, config: Config) -> None:
        self._requests = _Requests(config)

    def close(self) -> None:
        self._requests.servers.close()

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def set_shards(
        self, names: Iterable[str], *, allow_drop: bool = False, dry_run: bool = False, timeout: float | None = 30.0,
    ) -> SetShardsResponse:
        return await _suspend(self._requests.set_shards(names, allow_drop, dry_run, 0, _until(timeout)))

    async def sync_shards(
        self, list_names: Callable[[], Awaitable[Iterable[str]]], *, allow_drop: bool = False, dry_run: bool = False,
        timeout: float | None = 30.0,
    ) -> SetShardsResponse:
        until = _until(timeout)
        seen = await _suspend(self._requests.index(until))
        first = await _suspend(self._requests.set_shards(await list_names(), allow_drop, dry_run, seen, until))
        if dry_run or not allow_drop:  # the response to a repeated request names no dropped shard
            return first
        return _combined(first, await _suspend(self._requests.set_shards(await list_names(), False, False, 0, until)))

    async def request_barrier(
        self, name: str, *, deadline: float | None = None, timeout: float | None = None,
    ) -> Barrier:
        return await _suspend(self._requests.request_barrier(name, deadline, _until(timeout), checkpoint=False))

    async def request_checkpoint(
        self, name: str, *, deadline: float | None = None, timeout: float | None = None,
    ) -> Barrier:
        return await _suspend(self._requests.request_barrier(name, deadline, _until(timeout), checkpoint=True))

    async def wait_barrier(self, name: str, *, timeout: float | None = None) -> Barrier:
        return await _suspend(self._requests.follow(pb.GroupBarrier(name=name), _until(timeout)))

    async def cancel_barrier(self, name: str, *, force: bool = False, timeout: float | None = 10.0) -> None:
        await _suspend(self._requests.cancel_barrier(name, force, _until(timeout)))

    async def watermark(self, *, timeout: float | None = 10.0) -> int:
        return await self.wait_watermark(0, timeout=timeout)

    async def wait_watermark(self, at_least: int, *, timeout: float | None = None) -> int:
        return await _suspend(self._requests.watermark(at_least, _until(timeout)))
