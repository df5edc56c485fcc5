"""Finds the owners of keys."""

import asyncio
import os
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

import grpc

from weir._api import Servers, backoff, is_permanent
from weir._cluster import cluster_of
from weir._config import Config, check_count
from weir._errors import CountMismatch, WeirError
from weir._keys import shard_of
from weir._lease import now
from weir._log import log
from weir._runtime import require_grpc, require_process
from weir._survey import Survey
from weir.v1.groups_pb2 import GetGroupRequest, GetGroupResponse, WatchOwnersRequest, WatchOwnersResponse

# A server sends an update at least every 4 s. A lost machine sends no reset, so only silence shows that it is gone.
FIRST_UPDATE_WITHIN = 3.0
SILENT_AFTER = 10.0


@dataclass(frozen=True)
class Owner:
    """Where a shard runs. It may be outdated, so the worker that receives a request must call `Shard.check`."""

    shard: str
    node: str
    address: str
    token: int
    count: int


class Router:
    """Maps keys to their owners. It follows the group in the background, and keeps its table during an outage.

    It uses the connection settings of its `Config`, and neither joins nor creates the group. Any thread may use it.
    """

    def __init__(self, config: Config) -> None:
        require_grpc()
        self._pid = os.getpid()
        self._config = config
        self._servers = Servers(config)
        self._changed = threading.Condition()
        self._waiters: set[Callable[[], None]] = set()  # of an AsyncRouter
        self._owners: dict[str, Owner] | None = None  # a shard that is not running has the token 0
        self._counts: Counter[int] = Counter()
        self._version = (0, 0)
        self._error: WeirError | None = None
        self._closed = threading.Event()
        self._silent_at = 0.0
        self._failures = 0  # watches that have ended since the last update
        threading.Thread(target=self._follow, name="weir router", daemon=True).start()
        Survey(config, self._servers).start(until=self._closed)

    def _notify(self) -> None:
        self._changed.notify_all()
        for wake in self._waiters.copy():
            wake()

    def close(self) -> None:
        if os.getpid() != self._pid:  # a forked child has no threads to stop, and may have inherited the lock locked
            return
        with self._changed:
            self._closed.set()
            self._notify()

    def __enter__(self) -> "Router":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def owner(self, key: str, timeout: float | None = 10.0, after: int = 0) -> Owner:
        """Returns the owner of the key's shard. In a group of named shards, the key is the shard's name.

        While the shard has no owner with a token above `after`, as during a move, it waits, and then raises
        TimeoutError. From asyncio, use `AsyncRouter`.
        """
        if owner := self._wait(key, timeout, after):
            return owner
        raise self._timeout(key)

    def _wait(self, key: str, timeout: float | None, after: int) -> Owner | None:
        def usable() -> Owner | None:
            found = self._find(key)
            return found if found and found.token > after else None

        require_process(self._pid, "router")
        with self._changed:
            return self._changed.wait_for(usable, timeout)

    def _timeout(self, key: str) -> TimeoutError:
        cause = "no server has sent the owners" if self._owners is None else "its shard has no owner"
        return TimeoutError(f"cannot route {key!r} in group {self._config.group}: {cause}")

    def _find(self, key: str) -> Owner | None:
        if self._closed.is_set():
            raise RuntimeError("the router is closed")
        if self._error:
            raise type(self._error)(self._error.reason, self._error.message, self._error.facts)
        if self._owners is None:
            return None
        for count in +self._counts:
            owner = self._owners.get(shard_of(key, count))
            if owner and owner.count == count:
                return owner
        raise WeirError("UNKNOWN_SHARD", f"group {self._config.group} has no shard {key!r}")

    def _follow(self) -> None:
        """Continues after every error, because a group can be created, and a certificate replaced."""
        while not self._closed.is_set():
            try:
                self._watch()
            except WeirError as error:
                log.info("cannot follow the owners of group %s: %s", self._config.group, error)
                if self._fails_lookups(error):
                    with self._changed:
                        self._error = error
                        self._notify()
            self._failures += 1
            self._closed.wait(backoff(self._failures, 0.2, 1.0))
        self._servers.close()

    def _fails_lookups(self, error: WeirError) -> bool:
        """The known owners stay useful after any error that workers in failsafe mode outlast too."""
        if error.reason == "UNKNOWN_GROUP":
            return self._is_group_missing()
        outlasts = self._config.failsafe and self._owners is not None and not isinstance(error, CountMismatch)
        return is_permanent(error) and not outlasts

    def _is_group_missing(self) -> bool:
        """A follower serves a watch from its own state, which may predate the group. This read reaches the leader."""
        request = GetGroupRequest(name=self._config.group, settings_only=True)
        try:
            self._servers.call("Groups/GetGroup", request, GetGroupResponse)
        except WeirError as error:
            return error.reason == "UNKNOWN_GROUP"
        return False

    def _watch(self) -> None:
        self._silent_at = now() + FIRST_UPDATE_WITHIN
        address, pin = self._servers.next_address(), self._servers.pin
        credentials = self._servers.credentials.reload()
        with self._servers.channel(address) as channel:
            watch = channel.unary_stream(
                "/weir.v1.Groups/WatchOwners", WatchOwnersRequest.SerializeToString, WatchOwnersResponse.FromString,
            )
            request = WatchOwnersRequest(group=self._config.group, resizable=True)
            stream = watch(request, metadata=self._servers.metadata(address))
            was_working = False
            arguments = (stream, address, credentials)
            threading.Thread(target=self._cancel_if_outdated, args=arguments, name="weir router", daemon=True).start()
            try:
                for update in self._join_fragments(stream):
                    pin.check(address, cluster_of(stream))
                    self._apply(update)
                    self._servers.responded(address)
                    self._failures = 0
                    was_working = True
            except grpc.RpcError as cause:
                if now() >= self._silent_at:
                    self._servers.timed_out(address, was_working)
                self._servers.fail(address, cause)
            except WeirError:
                self._servers.turned_away(address)
                raise
            finally:
                stream.cancel()

    def _cancel_if_outdated(self, stream: grpc.RpcContext, address: str, credentials: object) -> None:
        while stream.is_active() and now() < self._silent_at and not self._closed.wait(0.5):
            if self._servers.accepts_renewal(address, credentials):
                break
        stream.cancel()

    def _join_fragments(self, responses: Iterator[WatchOwnersResponse]) -> Iterator[WatchOwnersResponse]:
        update = WatchOwnersResponse()
        for response in responses:
            self._silent_at = now() + SILENT_AFTER
            update.MergeFrom(response)
            if not response.fragment:
                yield update
                update = WatchOwnersResponse()

    def _apply(self, update: WatchOwnersResponse) -> None:
        if (update.generation, update.index) < self._version:
            raise WeirError("INDEX_NOT_REACHED", "the server's state is older than the router's", {"class": "unknown"})
        listed = [Owner(o.shard, o.node, o.address, o.token, o.count or update.count) for o in update.owners]
        for count in {update.count, *(owner.count for owner in listed)}:
            check_count(self._config, count)
        with self._changed:
            if update.snapshot or self._owners is None:
                self._owners = {}
                self._counts.clear()
            for name in [*update.removed, *(owner.shard for owner in listed)]:
                if old := self._owners.pop(name, None):  # a split or a merge reuses a name with another count
                    self._counts[old.count] -= 1
            for owner in listed:
                self._owners[owner.shard] = owner
                self._counts[owner.count] += 1
            self._version = (update.generation, update.index)
            self._error = None
            self._notify()


class AsyncRouter:
    """A `Router` for asyncio. A lookup that waits occupies no thread. Any event loop may use it."""

    def __init__(self, config: Config) -> None:
        self._router = Router(config)

    def close(self) -> None:
        self._router.close()

    async def __aenter__(self) -> "AsyncRouter":
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def owner(self, key: str, timeout: float | None = 10.0, after: int = 0) -> Owner:
        """Is like `Router.owner`."""
        if owner := self._router._wait(key, 0, after):
            return owner
        try:
            return await asyncio.wait_for(self._await_owner(key, after), timeout)
        except asyncio.TimeoutError:  # before Python 3.11, this is not the built-in class
            raise self._router._timeout(key) from None

    async def _await_owner(self, key: str, after: int) -> Owner:
        loop, changed = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(changed.set)

        self._router._waiters.add(wake)
        try:
            while not (owner := self._router._wait(key, 0, after)):
                await changed.wait()
                changed.clear()
            return owner
        finally:
            self._router._waiters.discard(wake)
