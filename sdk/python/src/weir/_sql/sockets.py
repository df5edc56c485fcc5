"""Makes a driver return that waits for a database which does not respond."""

import os
import socket
from collections.abc import Callable
from contextlib import suppress


def interrupter(find_descriptor: Callable[[], int | None]) -> Callable[[], None]:
    """Returns a function with which any thread can shut a connection's socket down.

    The driver's own `close` would wait for its lock, and its `cancel` for the server.
    """
    with suppress(Exception):  # the connection is closed, which its next statement reports
        if (found := find_descriptor()) is not None:
            descriptor = found
            identity = os.fstat(descriptor)
            return lambda: _shut_down(descriptor, identity)
    return lambda: None


def _shut_down(descriptor: int, identity: os.stat_result) -> None:
    """The driver may have closed the descriptor, whose number can then belong to another file."""
    with suppress(OSError):
        copy = os.dup(descriptor)
        if not os.path.samestat(os.fstat(copy), identity):
            os.close(copy)
            return
        with socket.socket(fileno=copy) as connection:
            connection.shutdown(socket.SHUT_RDWR)
