"""Keeps a driver from waiting for a database which does not respond."""

import os
import select
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

# Seconds between TCP keepalive probes, as in Go's dialer. Linux waits for two hours by default.
KEEPALIVE = 15


def keep_alive(find_descriptor: Callable[[], int | None]) -> None:
    """Firewalls drop an idle connection silently after some minutes, and its next statement would then hang."""
    with suppress(Exception):  # the connection is closed or does not use TCP, or the system lacks an option
        if (descriptor := find_descriptor()) is not None:
            with _duplicate(descriptor) as connection:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE)


def has_input(find_descriptor: Callable[[], int | None]) -> bool:
    """An idle connection has input once the server has closed it, or has sent a notification."""
    return bool(input_check(find_descriptor)())


def input_check(find_descriptor: Callable[[], int | None]) -> Callable[[], object]:
    """Prepares `has_input`, so that only its system call remains. One thread at a time may call the result."""
    try:
        if (descriptor := find_descriptor()) is None:
            return bool
        poller = select.poll()
        poller.register(descriptor, select.POLLIN)
        return partial(poller.poll, 0)
    except Exception:  # the connection is closed, or the system lacks poll
        return bool


def _duplicate(descriptor: int) -> socket.socket:
    """After `socket.setdefaulttimeout`, a new socket object would make the driver's descriptor non-blocking too."""
    was_blocking = os.get_blocking(descriptor)
    connection = socket.socket(fileno=os.dup(descriptor))
    os.set_blocking(descriptor, was_blocking)
    return connection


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
