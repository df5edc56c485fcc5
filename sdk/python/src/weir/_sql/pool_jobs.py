"""Counts the functions that a thread pool has run without an error. One bulk write of all results cannot show them."""

from collections import Counter
from collections.abc import Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any

from weir._sql.paths import Path, can_return_without, path_of, whole_path_of
from weir._sql.sites import call_site, code_of


@dataclass
class _Job:
    has_warned: bool = False
    failed_at: Path = ()


_current: ContextVar[_Job | None] = ContextVar("weir_pool_job", default=None)


def note_logged(error: BaseException | None) -> None:
    if job := _current.get():
        job.has_warned = True
        if error is not None:
            job.failed_at = whole_path_of(error)


class PoolJobs:
    """Jobs are of one kind if the same code has submitted the same function."""

    def __init__(self) -> None:
        self._successes: Counter[Hashable] = Counter()
        self._failures: set[tuple[Hashable, Path]] = set()

    def following(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return partial(self._run, (call_site(), code_of(function)), function)

    def successes_at(self, step: Path) -> int:
        """Leaves out functions that need not take the step, because they may only have found nothing to do."""
        failures = [(kind, path) for kind, path in self._failures.copy() if step[-len(path):] == path]
        return sum(self._successes[kind] for kind, path in failures if not can_return_without(path))

    def reset(self) -> None:
        self._successes.clear()

    def _run(self, kind: Hashable, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        job = _Job()
        token = _current.set(job)
        try:
            result = function(*args, **kwargs)
            self._successes[kind] += not job.has_warned
            return result
        except Exception as error:
            job.failed_at = path_of(error)
            raise
        finally:
            _current.reset(token)
            if job.failed_at:
                self._failures.add((kind, job.failed_at))
