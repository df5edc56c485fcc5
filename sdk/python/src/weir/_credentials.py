"""Follows the TLS files, which are renewed in place."""

import os
import ssl
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

import grpc

from weir._errors import WeirError
from weir._log import log


class Credentials:
    """Keeps the latest valid set of files. Any thread may use it."""

    def __init__(self, paths: Sequence[str | os.PathLike[str]], on_change: Callable[[], None]) -> None:
        self.current: grpc.ChannelCredentials | None = None
        self._paths = paths
        self._on_change = on_change
        self._lock = threading.Lock()
        self._contents: list[bytes] = []
        self._problem = ""
        self.reload()

    def reload(self) -> grpc.ChannelCredentials | None:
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
                ca, cert, key = contents
                self.current = grpc.ssl_channel_credentials(ca, key, cert)
                self._contents = contents
                self._on_change()
