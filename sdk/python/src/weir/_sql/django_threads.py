"""Makes a function that a handler passes to a thread or a thread pool a part of that handler.

A thread has its own connections, so its writes would be neither fenced nor rejected.
"""

import sys
import threading
from functools import wraps
from types import FrameType

from weir._calls import in_call, must_fence
from weir._sql import django_writes
from weir._sql.inherited import inherit, inheriting
from weir._sql.sites import is_application


def install() -> None:
    inherit(in_call, must_fence, django_writes.allowed)
    _wrap_start()


def _wrap_start() -> None:
    """Leaves out the threads of libraries. Those often start on first use, and then serve the whole process."""
    original = threading.Thread.start

    @wraps(original)
    def start(self: threading.Thread) -> None:
        if in_call.get() and is_application(_starter(self, sys._getframe(1))):
            setattr(self, "run", inheriting(self.run))
        original(self)

    setattr(threading.Thread, "start", start)


def _starter(thread: threading.Thread, frame: FrameType) -> FrameType:
    """Skips the wrappers that tracing libraries put around `start`."""
    while frame.f_back and frame.f_locals.get("self") is thread:
        frame = frame.f_back
    return frame
