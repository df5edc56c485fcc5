"""Finds the jobs for which another one may be waiting. A heartbeat or an empty poll is not among them."""

import asyncio
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import Future

from weir._open_jobs import MAX_EXAMINED, Job, OpenJobs, Origin
from weir._sql.held_work import HeldWork
from weir._sql.job_stack import JobStack

# The search may block an event loop. This limit applies to the jobs of each function.
MAX_SEARCHED = 1000


class OtherJobs:
    def __init__(self, job: Job, stack: JobStack, functions: Iterable[OpenJobs]) -> None:
        self._job = job
        self._by_function = [jobs.oldest(MAX_SEARCHED) for jobs in functions]
        self._awaited = set(_futures_and_threads([getattr(job.task(), "_fut_waiter", None), stack.variables_of_wait()]))

    @property
    def is_task_awaited(self) -> bool:
        """Nothing else can complete a task, unlike a bare future."""
        return any(isinstance(future, asyncio.Task) for future in self._awaited)

    def awaited(self) -> Iterator[Job]:
        for jobs in self._by_function:
            awaited = (job for job in jobs if job.future() in self._awaited or job.thread in self._awaited)
            yield from _latest_to_progress(job for job in awaited if job is not self._job)

    def finite_children(self, lowest: Origin) -> Iterator[Job]:
        """These may hold the slots of a semaphore."""
        for jobs in self._by_function:
            children = (job for job in jobs if job.parent is self._job and job.peers.origin >= lowest)
            for child in _latest_to_progress(children):
                stack = JobStack(child)
                if not stack.is_endless and not stack.is_in_poll:
                    yield child

    def busy_consumers(self) -> Iterator[Job]:
        for jobs in self._by_function:
            for job in _latest_to_progress(jobs):
                if job is not self._job and HeldWork.from_queue(JobStack(job)):
                    yield job


def _latest_to_progress(jobs: Iterable[Job]) -> list[Job]:
    return sorted(jobs, key=lambda job: job.progressed_at, reverse=True)[:MAX_EXAMINED]


def _futures_and_threads(value: object, depth: int = 5) -> Iterator[object]:
    """Yields a thread by its identifier. `gather` and task groups have no public list of their tasks."""
    members: Iterable[object] = ()
    if isinstance(value, threading.Thread) and value.ident:
        yield value.ident
    elif isinstance(value, (asyncio.Future, Future)):
        yield value
        members = getattr(value, "_children", ())
    elif isinstance(value, (list, set, tuple)):
        members = value
    elif type(value).__name__ == "TaskGroup":
        members = getattr(value, "_tasks", ())
    for member in list(members) if depth else ():
        yield from _futures_and_threads(member, depth - 1)
