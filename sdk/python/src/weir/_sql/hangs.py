"""Decides whether a silent job hangs, from where it waits and how it was started. A consumer may be idle for hours."""

import os
from collections.abc import Hashable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache
from weakref import ref

from weir._open_jobs import Job, Origin, note_activity
from weir._shard import Shard, ownership_of
from weir._sql import loops
from weir._sql.control_flow import STANDARD_LIBRARY
from weir._sql.job_stack import JobStack
from weir._sql.paths import Path, current_path


class HangProbe:
    """Belongs to one shard, and knows the blocks in its loops."""

    def __init__(self, shard: Shard) -> None:
        self._ownership = ref(ownership_of(shard))
        self._blocks: dict[Hashable, Path] = {}

    @staticmethod
    def of(shard: Shard) -> "HangProbe":
        attachments = ownership_of(shard).attachments
        probe: HangProbe = attachments.get(HangProbe) or attachments.setdefault(HangProbe, HangProbe(shard))
        return probe

    def add_if_in_loop(self, site: Hashable) -> bool:
        """Takes the site of the current block."""
        if site not in self._blocks:
            path = current_path()
            is_in_loop = any(loops.is_in_loop(point) for point in path if point.function.package != STANDARD_LIBRARY)
            self._blocks[site] = path if is_in_loop else ()
        return bool(self._blocks[site])

    def follows_poll(self, path: Path) -> bool:
        return any(loops.follows_poll(path, block) for block in self._blocks.copy().values())

    def post(self, job: Job, origin: Origin) -> None:
        """A task's stack cannot change while its own event loop reads it.

        The lease's thread reads no stack, because releasing a frame can run the application's destructors.
        """
        with suppress(RuntimeError):  # the loop is closed, or the process is exiting
            if task := job.task():
                task.get_loop().call_soon_threadsafe(self._probe, job, origin)
            else:
                _prober(os.getpid()).submit(self._probe, job, origin)

    def _probe(self, job: Job, origin: Origin) -> None:
        stack = JobStack(job)
        should_end = _should_end(stack, origin)
        if stack.is_resting or not (should_end or self._is_amid_work(stack, job)):
            note_activity(job)
            return
        if stack.awaits_other_job:
            job.active_at = max(job.active_at, job.child_active_at)
            if not should_end and (ownership := self._ownership()):  # as when a poller awaits a queue's consumers
                job.active_at = max(job.active_at, ownership.progressed_at or 0)
        job.hangs_at = stack.place

    def _is_amid_work(self, stack: JobStack, job: Job) -> bool:
        """A busy consumer is found at the same call each time, but with another item."""
        variables = stack.variables_where(loops.handles_item)
        previous = job.variables if job.hangs_at else variables
        job.variables = variables
        if variables:
            return variables == previous
        return not stack.is_deliberate and not stack.awaits_next_item and any(map(self.follows_poll, stack.all_calls))


def _should_end(stack: JobStack, origin: Origin) -> bool:
    """A loop with an exit may retry one row, or read until a connection closes.

    A thread that is started repeatedly is taken for the former. Nothing can cancel it, so it should not block for long.
    """
    if origin == Origin.SETUP or any(map(loops.is_in_endless_loop, stack.path)):
        return False
    return origin == Origin.ROWS or not stack.is_task or not any(map(loops.is_in_while_loop, stack.path))


@cache
def _prober(pid: int) -> ThreadPoolExecutor:
    """A forked child lacks the thread of its parent's."""
    return ThreadPoolExecutor(1, "weir hang probe")
