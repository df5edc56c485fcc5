"""Keeps a thread, a task or a pool's job among its shard's open jobs until it ends."""

import asyncio
import inspect
import math
from collections.abc import Hashable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from weakref import ref

from weir._lease import now
from weir._open_jobs import OpenJobs, Origin, Pool, current_job
from weir._shard import Shard, ownership_of
from weir._sql.background import current_task_or_thread
from weir._sql.control_flow import function_of
from weir._sql.hangs import HangProbe
from weir._sql.loops import is_in_while_loop
from weir._sql.paths import current_path
from weir._sql.sites import in_poll

# A handler starts its consumers together, but keeps starting the jobs for its rows.
MAX_SETUP = 10.0


class NewJob:
    """Encloses the start of the job, which inherits the context."""

    def __init__(self, shard: Shard, work: Hashable, executor: object = None) -> None:
        self._jobs = _jobs_of(shard, work, f"its jobs of {getattr(work, 'co_name', work)}")
        if self._jobs.origin < Origin.ROWS:
            self._jobs.origin = max(self._jobs.origin, self._origin(shard, work))
        self._pool: Pool | None = None
        if isinstance(executor, ThreadPoolExecutor):
            self._pool = vars(executor).setdefault("_weir_pool", Pool())

    def __enter__(self) -> "NewJob":
        self._job = self._jobs.add(self._pool)
        self._token = current_job.set(self._job)
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        current_job.reset(self._token)
        if error_type:
            self.end(has_returned=False)

    def end_with(self, future: Any) -> None:
        self._job.future = ref(future)
        future.add_done_callback(self._on_done)

    def end(self, has_returned: bool) -> None:
        self._jobs.remove(self._job, has_returned)

    def _on_done(self, future: Any) -> None:
        """Reads a private attribute, because `exception()` would count as retrieving the error."""
        if self._pool and not future.cancelled():
            self._pool.last_end = now()
        self.end(has_returned=not future.cancelled() and getattr(future, "_exception", None) is None)

    def _origin(self, shard: Shard, work: Hashable) -> Origin:
        oldest = self._jobs.oldest()
        if oldest and now() - oldest[0].started_at >= MAX_SETUP:
            return Origin.ROWS
        if self._jobs.last_end > -math.inf:  # reading the stack for every row would be slow
            return Origin.REPEATED
        path = current_path()
        if in_poll() or HangProbe.of(shard).follows_poll(path):
            return Origin.ROWS
        own = ("", function_of(work).package if inspect.iscode(work) else "")
        is_repeated = any(is_in_while_loop(point) for point in path if point.function.package in own)
        return Origin.REPEATED if is_repeated else Origin.SETUP


def follow_caller(shard: Shard) -> None:
    """Takes the handler's own thread, which ends with the shard, or a task."""
    jobs = _jobs_of(shard, follow_caller, "the handler")
    job = jobs.add()
    current_job.set(job)
    caller = current_task_or_thread()
    if isinstance(caller, asyncio.Task):
        job.future = ref(caller)
        caller.add_done_callback(lambda _: jobs.remove(job, has_returned=False))
    else:
        job.thread = caller.ident


def note_block(shard: Shard, site: Hashable) -> None:
    """A task that polls is no job yet if a library has created it."""
    if HangProbe.of(shard).add_if_in_loop(site):
        caller = current_task_or_thread()
        job = current_job.get()
        if isinstance(caller, asyncio.Task) and not (job and job.task() is caller):
            follow_caller(shard)


def _jobs_of(shard: Shard, work: Hashable, name: str) -> OpenJobs:
    by_work = ownership_of(shard).open_jobs
    return by_work.get(work) or by_work.setdefault(work, OpenJobs(name, HangProbe.of(shard).post))
