"""Waits for the end of a worker without missing a signal.

Any thread can receive a signal, and one that is just starting often does. Python runs the handler in the main thread,
but does not wake that thread for it. A single long wait would therefore ignore some SIGTERMs.
"""

import math
import time
from concurrent.futures import Future, wait

POLL_SECONDS = 0.05


class Ending(Future[None]):
    def result(self, timeout: float | None = None) -> None:
        self._wait(timeout)
        super().result(0)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._wait(timeout)
        return super().exception(0)

    def _wait(self, timeout: float | None) -> None:
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        while not self.done() and (remaining := deadline - time.monotonic()) > 0:
            wait([self], min(remaining, POLL_SECONDS))
