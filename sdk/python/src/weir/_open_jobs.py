"""The threads, tasks and pool jobs of a handler. They can hang while the rest of the handler keeps making progress."""

import asyncio
import math
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import IntEnum
from itertools import islice
from typing import Any

from weir._lease import now

# The lease's thread examines the jobs, of which a handler may have queued millions.
MAX_EXAMINED = 10


class Origin(IntEnum):
    """How strongly the starts of a function suggest that it handles some rows, and does not wait for more."""

    SETUP = 0
    REPEATED = 1  # which is also true of a consumer that reconnects
    ROWS = 2


@dataclass
class Pool:
    """All shards of a process may share one."""

    last_end: float = -math.inf


@dataclass(eq=False)
class Job:
    parent: "Job | None"
    started_at: float
    active_at: float
    pool: Pool | None = None  # until the job has a thread
    thread: int | None = None
    task: "Callable[[], asyncio.Task[Any] | None]" = field(default=lambda: None)  # a weak reference
    progressed_at: float = -math.inf
    child_active_at: float = -math.inf  # counts only while this job awaits others, since one may be a heartbeat
    probed_at: float = -math.inf
    # What the latest probe has found.
    hangs_at: str = ""
    variables: tuple[int, ...] = ()


current_job: ContextVar[Job | None] = ContextVar("weir_current_job", default=None)


def note_activity(job: Job | None = None) -> None:
    """Applies to the current job by default."""
    job = job or current_job.get()
    if not job:
        return
    job.active_at = now()
    job.pool = None
    job.hangs_at = ""
    ancestor = job.parent
    while ancestor:
        ancestor.child_active_at = job.active_at
        ancestor = ancestor.parent


def note_job_progress() -> None:
    """Also counts for a job that has started this one for its present step, as to read the output of a process."""
    job = current_job.get()
    if not job:
        return
    note_activity(job)
    job.progressed_at = job.active_at
    parent = job.parent
    while parent and parent.progressed_at <= job.started_at:
        parent.active_at = job.active_at
        job, parent = parent, parent.parent


@contextmanager
def in_this_thread() -> Iterator[None]:
    """A job keeps its first thread, since any further ones are a library's."""
    note_activity()
    job = current_job.get()
    if not job or job.thread:
        yield
        return
    job.thread = threading.get_ident()
    try:
        yield
    finally:
        job.thread = None


class OpenJobs:
    """The unfinished jobs of one shard that run the same function. Any thread may use it."""

    def __init__(self, name: str, probe: Callable[[Job, Origin], None]) -> None:
        self.name = name
        self.probe = probe  # soon either notes that a job is merely idle, or where it hangs
        self.origin = Origin.SETUP
        self.last_end = -math.inf
        self._lock = threading.Lock()
        self._jobs: dict[Job, None] = {}

    def add(self, pool: Pool | None = None) -> Job:
        job = Job(current_job.get(), now(), now(), pool)
        with self._lock:
            self._jobs[job] = None
        return job

    def remove(self, job: Job, has_returned: bool) -> None:
        """A job that is cancelled or fails shows nothing about the others."""
        if has_returned:
            note_activity(job)
            self.origin = max(self.origin, Origin.REPEATED)
            self.last_end = now()
        with self._lock:
            self._jobs.pop(job, None)
        job.parent = None  # or jobs that each start the next would form an endless chain

    def oldest(self) -> list[Job]:
        with self._lock:
            return list(islice(self._jobs, MAX_EXAMINED))
