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


@dataclass
class Findings:
    """What the probes have found since a job fell silent."""

    probed_at: float = -math.inf
    hangs_at: str = ""
    suspected_at: float = -math.inf
    variables: tuple[int, ...] = ()
    backlog: int | None = None
    waiters_ahead: int | None = None  # at a semaphore or a lock
    advanced_at: float = -math.inf
    awaited_by: "Findings | None" = None  # of a job that holds work


@dataclass(eq=False)
class Job:
    peers: "OpenJobs"
    parent: "Job | None"
    started_at: float
    active_at: float  # when it has last made progress, or a probe has excused it
    pool: Pool | None = None  # until the job has a thread
    thread: int | None = None
    future: Callable[[], object] = field(default=lambda: None)  # a weak reference
    progressed_at: float = -math.inf
    # A probe decides whether these two count as activity.
    alive_at: float = -math.inf
    child_progressed_at: float = -math.inf
    findings: Findings = field(default_factory=Findings)

    def task(self) -> "asyncio.Task[Any] | None":
        future = self.future()
        return future if isinstance(future, asyncio.Task) else None

    @property
    def origin(self) -> Origin:
        """A job is no idle consumer while the work of another depends on it."""
        waiter = self.findings.awaited_by
        return Origin.ROWS if waiter and waiter.hangs_at else self.peers.origin

    @property
    def silent_since(self) -> float:
        return max(self.active_at, self.peers.last_end)

    def note_activity(self) -> None:
        self.active_at = now()
        self.pool = None
        self.findings.hangs_at = ""


current_job: ContextVar[Job | None] = ContextVar("weir_current_job", default=None)


def note_sign_of_life() -> None:
    """Is weaker than progress, because a loop that retries for ever also tests whether it should stop."""
    if job := current_job.get():
        job.alive_at = now()


def note_job_progress() -> None:
    """Also counts for a job that has started this one for its present step, as to read the output of a process."""
    job = current_job.get()
    if not job:
        return
    job.note_activity()
    job.progressed_at = time = job.active_at
    while (parent := job.parent) and parent.progressed_at <= job.started_at:
        parent.child_progressed_at = time
        if job.peers.origin > Origin.SETUP:
            parent.active_at = time
        job = parent


@contextmanager
def in_this_thread() -> Iterator[None]:
    """A job keeps its first thread, since any further ones are a library's."""
    note_sign_of_life()
    job = current_job.get()
    if job and job.pool:
        job.note_activity()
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

    def __init__(self, name: str, probe: Callable[[Job], None]) -> None:
        self.name = name
        self.probe = probe  # soon either notes that a job is merely idle, or where it hangs
        self.origin = Origin.SETUP
        self.last_end = -math.inf
        self.returns = 0
        self._lock = threading.Lock()
        self._jobs: dict[Job, None] = {}

    def add(self, pool: Pool | None = None) -> Job:
        job = Job(self, current_job.get(), now(), now(), pool)
        with self._lock:
            self._jobs[job] = None
        return job

    def remove(self, job: Job, has_returned: bool) -> None:
        """A job that is cancelled or fails shows nothing about the others."""
        if has_returned:
            self.origin = max(self.origin, Origin.REPEATED)
            self.last_end = now()
        with self._lock:
            self._jobs.pop(job, None)
            self.returns += has_returned
        job.findings.hangs_at = ""
        job.parent = None  # or jobs that each start the next would form an endless chain

    def oldest(self, limit: int = MAX_EXAMINED) -> list[Job]:
        with self._lock:
            return list(islice(self._jobs, limit))
