"""Notices the functions that a thread pool has run without an error. A bulk write of the results cannot show them."""

from collections.abc import Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any

from weir._sql.breadth import has_empty_list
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
        self._successes: set[Hashable] = set()
        self._failures: set[tuple[Hashable, Path]] = set()

    def following(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return partial(self._run, (call_site(), code_of(function)), function)

    def has_passed(self, steps: set[Path]) -> bool:
        return bool(steps) and all(map(self._has_passed, steps))

    def _has_passed(self, step: Path) -> bool:
        """Leaves out functions that need not take the step, because they may only have found nothing to do."""
        failures = [(kind, path) for kind, path in self._failures.copy() if step[-len(path):] == path]
        return any(kind in self._successes and not can_return_without(path) for kind, path in failures)

    def _run(self, kind: Hashable, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """`asyncio.to_thread` binds the arguments itself."""
        arguments = (*args, *kwargs.values(), *(function.args if isinstance(function, partial) else ()))
        has_work = not has_empty_list(arguments)
        job = _Job()
        token = _current.set(job)
        try:
            result = function(*args, **kwargs)
            if has_work and not job.has_warned:
                self._successes.add(kind)
            return result
        except Exception as error:
            job.failed_at = path_of(error)
            raise
        finally:
            _current.reset(token)
            if job.failed_at:
                self._failures.add((kind, job.failed_at))
