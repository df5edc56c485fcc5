"""One stream to a server: "Session" in docs/reference/protocol.md."""

import queue
import threading
from collections.abc import Callable

import grpc

from weir._api import error_of
from weir._lease import now
from weir.v1 import session_pb2 as pb


class Session:
    """A stream on a connection of its own. A failure of the stream arrives in `inbox` as a Close. No method blocks."""

    def __init__(self, channel: grpc.Channel, wake: Callable[[], None]) -> None:
        self.inbox: queue.SimpleQueue[pb.SessionResponse] = queue.SimpleQueue()
        self.heard_at = now()  # when it was opened, or last renewed the lease
        self.renewed = False
        self._outbox: queue.SimpleQueue[pb.SessionRequest | None] = queue.SimpleQueue()
        self._channel = channel
        self._wake = wake
        method = channel.stream_stream(
            "/weir.v1.NodeSession/Session", pb.SessionRequest.SerializeToString, pb.SessionResponse.FromString,
        )
        self._stream = method(iter(self._outbox.get, None))
        threading.Thread(target=self._read, name="weir session", daemon=True).start()

    def send(self, message: pb.SessionRequest) -> None:
        self._outbox.put(message)

    def close(self) -> None:
        self._outbox.put(None)
        self._stream.cancel()

    def _read(self) -> None:
        text = "the server ended the stream"
        try:
            for message in self._stream:
                self.inbox.put(message)
                self._wake()
        except grpc.RpcError as cause:
            text = str(error_of(cause))
        self.inbox.put(pb.SessionResponse(close=pb.Close(text=text)))
        self._wake()
        self._channel.close()
