"""Lets `weir.testing` cut off a worker or a router. A proxy's threads would compete with the handlers under test."""

import secrets
import tempfile
from collections.abc import Callable
from functools import partial
from typing import Any

import grpc


class Link:
    """The connections of one `Config`. They fail for as long as there is any cause. Any thread may use it."""

    def __init__(self) -> None:
        self.causes: set[str] = set()
        self._streams: set[grpc.RpcContext] = set()

    def __call__(self, channel: grpc.Channel) -> "_Channel":
        return _Channel(self, channel)

    def cut(self, cause: str) -> None:
        self.causes.add(cause)
        for stream in self._streams.copy():
            stream.cancel()

    def restore(self, cause: str) -> None:
        self.causes.discard(cause)

    def open_stream(self, method: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        self._streams -= {stream for stream in self._streams.copy() if not stream.is_active()}
        stream = method(*args, **kwargs)
        self._streams.add(stream)
        if self.causes:  # a cut may have missed it
            stream.cancel()
        return stream


class _Channel:
    """While its link is cut, calls go to a socket that does not exist, and so fail as they do without a server."""

    def __init__(self, link: Link, channel: grpc.Channel) -> None:
        self._link = link
        self._working = channel
        self._broken = grpc.insecure_channel(f"unix:{tempfile.gettempdir()}/weir-cut-{secrets.token_hex(8)}")

    def _current(self) -> grpc.Channel:
        return self._broken if self._link.causes else self._working

    def unary_unary(self, *args: Any) -> Any:
        return self._current().unary_unary(*args)

    def unary_stream(self, *args: Any) -> Any:
        return partial(self._link.open_stream, self._current().unary_stream(*args))

    def stream_stream(self, *args: Any) -> Any:
        return partial(self._link.open_stream, self._current().stream_stream(*args))

    def close(self) -> None:
        self._working.close()
        self._broken.close()
