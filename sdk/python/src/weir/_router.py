"""Finds the owners of keys."""

import logging
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

import grpc

from weir._api import Servers, backoff, is_retryable
from weir._cluster import cluster_of
from weir._config import Config, check_count
from weir._errors import CountMismatch, WeirError
from weir._keys import shard_of
from weir._lease import now
from weir._survey import Survey
from weir.v1.groups_pb2 import WatchOwnersRequest, WatchOwnersResponse

log = logging.getLogger("weir")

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
        self._config = config
        self._servers = Servers(config)
        self._changed = threading.Condition()
        self._owners: dict[str, Owner] | None = None  # a shard that is not running has the token 0
        self._counts: Counter[int] = Counter()
        self._version = (0, 0)
        self._error: WeirError | None = None
        self._closed = threading.Event()
        self._silent_at = 0.0
        self._failures = 0  # watches that have ended since the last update
        threading.Thread(target=self._follow, name="weir router", daemon=True).start()
        Survey(config, self._servers).start(until=self._closed)

    def close(self) -> None:
        with self._changed:
            self._closed.set()
            self._changed.notify_all()

    def __enter__(self) -> "Router":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def owner(self, key: str, timeout: float | None = 10.0, after: int = 0) -> Owner:
        """Returns the owner of the key's shard. In a group of named shards, the key is the shard's name.

        While the shard has no owner with a token above `after`, as during a move, it waits, and then raises
        TimeoutError. From asyncio, call it with `asyncio.to_thread`.
        """
        def usable() -> Owner | None:
            found = self._find(key)
            return found if found and found.token > after else None

        with self._changed:
            if owner := self._changed.wait_for(usable, timeout):
                return owner
            cause = "no server has sent the owners" if self._owners is None else "its shard has no owner"
        raise TimeoutError(f"cannot route {key!r} in group {self._config.group}: {cause}")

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
                if not is_retryable(error) and not self._outlasts(error):
                    with self._changed:
                        self._error = error
                        self._changed.notify_all()
            self._failures += 1
            self._closed.wait(backoff(self._failures, 0.2, 1.0))
        self._servers.close()

    def _outlasts(self, error: WeirError) -> bool:
        """The known owners stay useful after any error that workers in failsafe mode outlast too."""
        is_about_group = isinstance(error, CountMismatch) or error.reason == "UNKNOWN_GROUP"
        return self._config.failsafe is not None and self._owners is not None and not is_about_group

    def _watch(self) -> None:
        self._silent_at = now() + FIRST_UPDATE_WITHIN
        address, pin = self._servers.next_address(), self._servers.pin
        with self._servers.channel(address) as channel:
            watch = channel.unary_stream(
                "/weir.v1.Groups/WatchOwners", WatchOwnersRequest.SerializeToString, WatchOwnersResponse.FromString,
            )
            request = WatchOwnersRequest(group=self._config.group, resizable=True)
            stream = watch(request, metadata=self._servers.metadata(address))
            was_working = False
            threading.Thread(target=self._cancel_if_silent, args=(stream,), name="weir router", daemon=True).start()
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

    def _cancel_if_silent(self, stream: grpc.RpcContext) -> None:
        while stream.is_active() and now() < self._silent_at and not self._closed.wait(0.5):
            pass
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
            self._changed.notify_all()
