"""Follows the TLS files, which are renewed in place."""

import os
import ssl
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

import grpc
from grpc.experimental.session_cache import ssl_session_cache_lru

from weir._errors import WeirError
from weir._log import log


class Identity:
    """One valid set of files, and the TLS sessions that were opened with it.

    A resumed session keeps its certificate, so a renewal must begin with no tickets.
    """

    def __init__(self, ca: bytes, cert: bytes, key: bytes) -> None:
        self.files = grpc.ssl_channel_credentials(ca, key, cert)
        self._tickets: dict[str, object] = {}

    def tickets(self, address: str) -> object:
        """Each server needs its own cache, because gRPC files tickets under the name that all servers share."""
        return self._tickets.setdefault(address, ssl_session_cache_lru(1))


class Credentials:
    """Keeps the latest valid set of files. Any thread may use it."""

    def __init__(self, paths: Sequence[str | os.PathLike[str]], on_change: Callable[[], None]) -> None:
        self.current: Identity | None = None
        self._paths = paths
        self._on_change = on_change
        self._lock = threading.Lock()
        self._contents: list[bytes] = []
        self._problem = ""
        self.reload()

    def reload(self) -> Identity | None:
        """Returns the same object for as long as the files are unchanged or invalid, and None without TLS."""
        with self._lock:
            try:
                self._load()
                self._problem = ""
            except OSError as error:
                problem = f"cannot use the TLS files {', '.join(map(str, self._paths))}: {error}"
                if self.current is None:
                    raise WeirError("TLS_FILE_INVALID", f"{problem}; use the files of weir tls issue") from error
                if problem != self._problem:
                    log.warning("%s; keeping the previous certificate", problem)
                self._problem = problem
            return self.current

    def _read(self) -> list[bytes]:
        return [Path(path).read_bytes() for path in self._paths]

    def _load(self) -> None:
        while (contents := self._read()) != self._contents:
            # In the middle of a renewal, the key does not match the certificate. gRPC would notice that too late.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(self._paths[0])
            context.load_cert_chain(self._paths[1], self._paths[2], password="")
            if contents == self._read():
                self.current = Identity(*contents)
                self._contents = contents
                self._on_change()
