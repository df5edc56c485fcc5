"""The threads, tasks and pool jobs that a handler has started. They can all hang while the handler keeps polling."""

import math
import threading
from collections.abc import Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass, field
from itertools import islice

from weir._lease import now

# The lease's thread examines the jobs, of which a handler may have queued millions.
MAX_EXAMINED = 10


@dataclass
class Pool:
    """All shards of a process may share one."""

    last_end: float = -math.inf


@dataclass(eq=False)
class Job:
    parent: "Job | None"
    pool: Pool | None = None  # until the job has a thread
    active_at: float = field(default_factory=now)
    probe: Callable[[], object] | None = None  # asks a task's event loop to note activity if the task is merely idle


current_job: ContextVar[Job | None] = ContextVar("weir_current_job", default=None)


def note_activity(job: Job | None = None, lasting: float = 0.0) -> None:
    """Applies to the current job by default, and to those that may be waiting for it."""
    job = job or current_job.get()
    while job:
        job.active_at = now() + lasting
        job.pool = None
        job = job.parent


class OpenJobs:
    """The unfinished jobs of one shard that run the same function. Any thread may use it."""

    def __init__(self, work: Hashable, must_end: bool) -> None:
        self.name: str = getattr(work, "co_name", str(work))
        self.must_end = must_end  # unlike a consumer, which may wait for hours
        self.last_end = -math.inf
        self._lock = threading.Lock()
        self._jobs: dict[Job, None] = {}

    def add(self, job: Job) -> None:
        with self._lock:
            self._jobs[job] = None

    def remove(self, job: Job, has_finished: bool) -> None:
        """A job that is cancelled or fails shows nothing about the others."""
        with self._lock:
            self._jobs.pop(job, None)
        job.parent = None  # or jobs that each start the next would form an endless chain
        job.probe = None
        if has_finished:
            self.must_end = True
            self.last_end = now()

    def oldest(self) -> list[Job]:
        with self._lock:
            return list(islice(self._jobs, MAX_EXAMINED))
