"""Detects the states of a process in which gRPC would hang without an error."""

import asyncio
import os
import sys

_AFTER_THE_FORK = (
    "create every Worker and Router after the fork, as in Gunicorn's post_worker_init hook, or start processes with "
    "multiprocessing's method spawn"
)

# The process in which this package has started gRPC. A forked child inherits gRPC's state, but not its threads.
_grpc_pid: int | None = None


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def require_process(pid: int, what: str) -> None:
    if os.getpid() != pid:
        raise RuntimeError(f"this {what} was created before a fork, and cannot work in the child; {_AFTER_THE_FORK}")


def require_grpc() -> None:
    """Raises unless gRPC can work in this process, and notes that it is about to be used."""
    global _grpc_pid
    if _grpc_pid not in (None, os.getpid()):
        raise RuntimeError(f"a Worker or Router ran before a fork, so gRPC cannot work in the child; {_AFTER_THE_FORK}")
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    # gRPC has no public way to ask. Nor may this package make the call, which must precede every use of gRPC.
    cooperates = getattr(sys.modules.get("grpc._cython.cygrpc"), "g_gevent_activated", True)
    if gevent and gevent.is_module_patched("threading") and not cooperates:
        raise RuntimeError("gRPC would block all of gevent's greenlets; call grpc.experimental.gevent.init_gevent() "
                           "right after gevent.monkey.patch_all()")
    if eventlet and eventlet.is_monkey_patched("thread"):
        raise RuntimeError("gRPC would block all of eventlet's green threads; use Weir in a process without eventlet")
    _grpc_pid = os.getpid()
