"""One stream to a server: "Session" in docs/reference/protocol.md."""

import contextlib
import queue
import random
import threading
from collections.abc import Callable

import grpc

from weir._api import Servers
from weir._errors import WeirError
from weir._lease import now
from weir.v1 import session_pb2 as pb

# How often, at most, a worker with a relayed session tries the leader's own address, and TLS files are read.
RETURN_EVERY = 2.0


class Session:
    """A failure of the stream arrives in `inbox` as a Close. No method blocks."""

    def __init__(self, servers: Servers, address: str, wake: Callable[[], None]) -> None:
        self.inbox: queue.SimpleQueue[pb.SessionResponse] = queue.SimpleQueue()
        self.heard_at = now()  # when it was opened, or last renewed the lease
        self.renewed = False
        self.accepted = False
        self.move_to = ""  # where a new session would need no relay, or have a renewed certificate
        self._outbox: queue.SimpleQueue[pb.SessionRequest | None] = queue.SimpleQueue()
        self.address = address
        self._servers = servers
        self._wake = wake
        self._closed = threading.Event()
        self._credentials = servers.credentials.current
        self._resources = contextlib.ExitStack()
        method = self._resources.enter_context(servers.channel(address)).stream_stream(
            "/weir.v1.NodeSession/Session", pb.SessionRequest.SerializeToString, pb.SessionResponse.FromString,
        )
        self._stream = method(iter(self._outbox.get, None), metadata=servers.metadata(address))
        threading.Thread(target=self._read, name="weir session", daemon=True).start()

    def send(self, message: pb.SessionRequest) -> None:
        self._outbox.put(message)

    def note_timeout(self) -> None:
        self._servers.timed_out(self.address, was_working=self.accepted or self.renewed)

    def close(self) -> None:
        self._closed.set()
        self._outbox.put(None)
        self._stream.cancel()

    def _read(self) -> None:
        close = pb.Close(text="the server ended the stream")
        try:
            self._deliver()
        except WeirError as error:
            final = error.reason in ("WRONG_CLUSTER", "PERMISSION_DENIED")
            close = pb.Close(reason=error.reason, text=error.message) if final else pb.Close(text=str(error))
        self.inbox.put(pb.SessionResponse(close=close))
        self._wake()
        self._resources.close()

    def _deliver(self) -> None:
        try:
            self._read_header()
            for message in self._stream:
                if message.HasField("close"):
                    self._servers.turned_away(self.address)
                rejected = message.close.reason == "WRONG_CLUSTER"
                error = WeirError("WRONG_CLUSTER", message.close.text) if rejected else None
                self._servers.pin.check(self.address, "", error)
                self.inbox.put(message)
                self._wake()
        except grpc.RpcError as cause:
            self._servers.fail(self.address, cause)

    def _read_header(self) -> None:
        header = dict(self._stream.initial_metadata() or ())
        self.accepted = header.get("weir-session") == "accepted"
        if self.accepted:
            self._servers.responded(self.address)
        leader = header.get("weir-relayed-to", "")
        if leader or self._credentials:
            threading.Thread(target=self._await_better, args=(leader,), name="weir session", daemon=True).start()

    def _await_better(self, leader: str) -> None:
        while not self.move_to and not self._closed.wait(RETURN_EVERY * random.uniform(1, 2)):
            if leader and self._servers.probe(leader):
                self.move_to = leader
            elif self._servers.accepts_renewal(self.address, self._credentials):
                self.move_to = self.address
