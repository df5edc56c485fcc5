"""The application's choice of whether Django's writes are checked in threads that are not a handler's.

A thread that a handler has started looks like one of a web server. The first must not write outside the fence, and the
second has to, so only the application can say which kind its process has. No worker runs in a process that has imported
`weir.django` without that choice: a worker refuses to start after the import, and the import fails beside a worker.
"""

from weir._worker import require_of_workers

_checks_all: bool | None = None


def install() -> None:
    require_of_workers(_require_choice)


def choose(checks_all: bool) -> None:
    """The stricter choice wins, so that the order of the calls cannot leave a thread unchecked."""
    global _checks_all
    _checks_all = _checks_all or checks_all


def are_all_checked() -> bool:
    return bool(_checks_all)


def _require_choice() -> None:
    if _checks_all is None:
        raise RuntimeError(
            "this process uses weir.django, and has not said whether other threads may write outside the fence. Before "
            "any worker starts, import weir.django and add one of these lines:\n"
            "    weir.django.reject_unfenced_writes()  # if the process only works on shards\n"
            "    weir.django.allow_unfenced_threads()  # if it also serves requests, or runs tests"
        )
