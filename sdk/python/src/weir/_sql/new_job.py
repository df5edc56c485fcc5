"""Keeps a thread, a task or a pool's job among its shard's open jobs until it ends."""

import asyncio
import inspect
from collections.abc import Hashable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import ref

from weir._lease import now
from weir._open_jobs import Job, OpenJobs, Pool, current_job, note_activity
from weir._shard import Shard, ownership_of
from weir._sql.control_flow import function_of
from weir._sql.paths import current_path, may_wait_for_work
from weir._sql.stuck_tasks import waiting_path


class NewJob:
    """Encloses the start of the job, which inherits the context."""

    def __init__(self, shard: Shard, work: Hashable, executor: object = None) -> None:
        by_work = ownership_of(shard).open_jobs
        self._jobs = by_work.get(work) or by_work.setdefault(work, OpenJobs(work, must_end=_is_for_rows(work)))
        self._pool: Pool | None = None
        if isinstance(executor, ThreadPoolExecutor):
            self._pool = vars(executor).setdefault("_weir_pool", Pool())
        self._job = Job(current_job.get(), self._pool)

    def __enter__(self) -> "NewJob":
        self._jobs.add(self._job)
        self._token = current_job.set(self._job)
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        current_job.reset(self._token)
        if error_type:
            self.end(has_returned=False)

    def end_with(self, future: Any) -> None:
        if isinstance(future, asyncio.Task):
            self._job.probe = partial(_post_probe, future.get_loop(), ref(future), self._job)
        future.add_done_callback(self._on_done)

    def end(self, has_returned: bool) -> None:
        if has_returned:
            note_activity(self._job)
        self._jobs.remove(self._job, has_returned)

    def _on_done(self, future: Any) -> None:
        """Reads a private attribute, because `exception()` would count as retrieving the error."""
        if self._pool and not future.cancelled():
            self._pool.last_end = now()
        self.end(has_returned=not future.cancelled() and getattr(future, "_exception", None) is None)


def _is_for_rows(work: Hashable) -> bool:
    """Judges a function that has not returned yet. A consumer has a loop of its own, or starts before the handler's."""
    if not inspect.iscode(work) or function_of(work).has_while_loop:
        return False
    own = ("", function_of(work).package)
    return any(function.is_in_while_loop(position) for function, position in current_path() if function.package in own)


def _post_probe(loop: asyncio.AbstractEventLoop, task: "ref[asyncio.Task[Any]]", job: Job) -> None:
    with suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(_note_if_idle, task, job)


def _note_if_idle(reference: "ref[asyncio.Task[Any]]", job: Job) -> None:
    if (task := reference()) and ((path := waiting_path(task)) is None or may_wait_for_work(path)):
        note_activity(job)
