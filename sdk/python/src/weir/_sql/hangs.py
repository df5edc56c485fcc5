"""Examines the silent jobs of a shard, outside the lease's thread."""

import os
import threading
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import cache, partial
from queue import SimpleQueue
from weakref import ref

from weir._errors import describe
from weir._open_jobs import Job
from weir._shard import Shard, ownership_of
from weir._sql import loops
from weir._sql.control_flow import STANDARD_LIBRARY
from weir._sql.job_stack import JobStack
from weir._sql.paths import Path, current_path
from weir._sql.silent_job import SilentJob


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
        return any(not poll.may_await_messages for poll in self._polls_before(path))

    def post(self, job: Job) -> None:
        """A task's stack cannot change while its own event loop reads it.

        The lease's thread reads no stack, because releasing a frame can run the application's destructors.
        """
        with suppress(RuntimeError):  # the loop is closed, or the process is exiting
            if task := job.task():
                task.get_loop().call_soon_threadsafe(self._probe, job)
            else:
                _probes(os.getpid()).put(partial(self._probe, job))

    def _probe(self, job: Job) -> None:
        """A job that cannot be examined remains a suspect until a later probe succeeds."""
        if not (ownership := self._ownership()):
            return
        try:
            stack = JobStack(job)
            polls = [poll for path in stack.block_paths for poll in self._polls_before(path)]
            SilentJob(job, stack, polls).judge(ownership.open_jobs.copy().values())
        except Exception as error:
            job.findings.hangs_at = f"a place that Weir could not read ({describe(error)})"

    def _polls_before(self, path: Path) -> list[loops.Poll]:
        return [poll for block in self._blocks.copy().values() if (poll := loops.poll_before(path, block))]


@cache
def _probes(pid: int) -> SimpleQueue[Callable[[], None]]:
    """A forked child lacks the thread of its parent's. An executor would stop once the main thread has returned."""
    probes: SimpleQueue[Callable[[], None]] = SimpleQueue()

    def run() -> None:
        while True:
            probes.get()()

    threading.Thread(target=run, name="weir hang probe", daemon=True).start()
    return probes
