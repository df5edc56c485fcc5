"""Keeps one connection to each server, and knows which servers do not respond."""

import contextlib
import math
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import grpc

from weir._lease import now

# For how long after a failed attempt an address is reported as unreachable.
UNREACHABLE_FOR = 10.0


@dataclass
class _Shared:
    channel: grpc.Channel
    opened_at: float = field(default_factory=now)
    silent_since: float = math.inf
    users: int = 0


class Channels:
    """A channel outlasts the attempt that has opened it, so a slow handshake finishes, and serves the next attempt.

    Any thread may use this class.
    """

    def __init__(self, connect: Callable[[str], grpc.Channel]) -> None:
        self._connect = connect
        self._lock = threading.RLock()
        self._open: dict[str, _Shared] = {}
        self._failed_at: dict[str, float] = {}
        self._closed = False

    @contextlib.contextmanager
    def use(self, address: str) -> Iterator[grpc.Channel]:
        with self._lock:
            shared = self._open.get(address) or _Shared(self._connect(address))
            shared.users += 1
            if not self._closed:
                self._open[address] = shared
        try:
            yield shared.channel
        finally:
            with self._lock:
                shared.users -= 1
                if not shared.users and self._open.get(address) is not shared:
                    shared.channel.close()

    def retire(self, address: str, min_age: float = 0.0) -> None:
        """Gives later calls a new connection. Calls in flight continue on the old one."""
        with self._lock:
            shared = self._open.get(address)
            if shared and now() - shared.opened_at >= min_age:
                del self._open[address]
                if not shared.users:
                    shared.channel.close()

    def retire_all(self) -> None:
        with self._lock:
            for address in list(self._open):
                self.retire(address)

    def close(self) -> None:
        """A thread that makes a call afterwards gets a connection for that call alone."""
        self._closed = True
        self.retire_all()

    def responded(self, address: str) -> None:
        with self._lock:
            self._failed_at.pop(address, None)
            if shared := self._open.get(address):
                shared.silent_since = math.inf

    def failed(self, address: str, keep_for: float = 0.0) -> None:
        """Notes an attempt without a response. The connection stays until attempts have failed for `keep_for`."""
        with self._lock:
            self._failed_at[address] = now()
            if shared := self._open.get(address):
                shared.silent_since = min(shared.silent_since, now())
                if now() - shared.silent_since >= keep_for:
                    self.retire(address)

    def unreachable(self) -> list[str]:
        with self._lock:
            return [address for address, at in self._failed_at.items() if now() - at < UNREACHABLE_FOR]
