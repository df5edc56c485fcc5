"""Makes a function that a handler passes to a thread or a thread pool a part of that handler.

A thread has its own connections, so its writes would be neither fenced nor rejected.
"""

import threading

from weir._calls import in_call, must_fence
from weir._sql import django_writes
from weir._sql.inherited import inherit, inheriting
from weir._sql.spawns import follow_threads


def install() -> None:
    inherit(in_call, must_fence, django_writes.allowed)
    follow_threads(_join_handler)


def _join_handler(thread: threading.Thread) -> None:
    setattr(thread, "run", inheriting(thread.run))
