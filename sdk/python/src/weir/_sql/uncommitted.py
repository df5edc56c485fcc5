"""Decides what becomes of the writes of a SQLAlchemy session that ends without a commit.

On an engine they are discarded, and applications rely on that after a caught error. On a connection with an open
transaction they stay, and applications that only flush rely on that. A wrong guess would store wrong data in either
case, so the block fails where the signs disagree.
"""

import dis
import sys
from collections.abc import Hashable
from enum import Enum, auto
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any

from weir._log import log
from weir._sql.caught import Caught
from weir._sql.optional import is_optional
from weir._sql.paths import own_entries
from weir._sql.sites import call_site, own_frames

# The call sites whose writes the application has committed before, and those that it has been warned of.
_committing_sites: set[Hashable] = set()
_warned_sites: set[Hashable] = set()


class Fate(Enum):
    KEEP = auto()
    DISCARD = auto()
    UNCLEAR = auto()


class Uncommitted:
    """One session's writes since its last commit or rollback."""

    def __init__(self, session: Any, caught: Caught) -> None:
        self.is_behind_checkpoint = False  # another session has begun or committed, so a rewind would not reach them
        self._savepoint = session.get_nested_transaction()  # around the first write
        self._caught = caught
        self._site = call_site()
        # If one of these functions has ended by the time that the session does, it has skipped its commit.
        self._yet_to_commit = {frame.f_code for frame in own_frames() if _commits_later(frame)}
        self._has_committing_closer = False
        self._error_at_close: BaseException | None = None
        self._earlier_errors: tuple[object, ...] = ()

    def pass_errors(self) -> None:
        """Follows a write or the rollback of a savepoint, with which the application has moved on from its errors."""
        self._earlier_errors = (sys.exc_info()[1], self._caught.latest_error, self._caught.outer_error)

    def is_inside(self, savepoint: Any) -> bool:
        enclosing = self._savepoint
        while enclosing is not None and enclosing is not savepoint:
            enclosing = enclosing.parent
        return enclosing is not None

    def note_commit(self) -> None:
        _committing_sites.add(self._site)

    def note_closing(self) -> None:
        """Must be called on the application's stack, which an AsyncSession leaves before it closes."""
        self._forget_running()
        closer = next(own_frames(), None)
        self._has_committing_closer |= closer is not None and bool(_commits(closer.f_code))
        self._error_at_close = self._error_at_close or sys.exc_info()[1]

    def fate(self) -> Fate:
        errors = (self._error_at_close, self._caught.latest_error)
        error = next(filter(self._is_new, errors), None)
        if self._has_committing_closer or self._site in _committing_sites:
            # An error that was only logged may be unrelated to these writes, which could be those of good rows.
            return Fate.DISCARD if self._is_new(self._error_at_close) else Fate.UNCLEAR
        self._forget_running()
        # These signs are too weak for a rollback, because the `commit` may be that of another object.
        is_interrupted = error is not None and (has_skipped_commit(error) or error is self._error_at_close)
        return Fate.UNCLEAR if is_interrupted or self._yet_to_commit else Fate.KEEP

    def warn_of_keeping(self) -> None:
        if self._site not in _warned_sites:
            _warned_sites.add(self._site)
            log.warning("a session has ended without commit() or rollback(), so its block commits %s; call one of them "
                        "before closing the session", str(self))

    def _forget_running(self) -> None:
        self._yet_to_commit -= {frame.f_code for frame in own_frames()}

    def _is_new(self, error: BaseException | None) -> bool:
        is_error = error is not None and not isinstance(error, GeneratorExit) and not is_optional(error)
        return is_error and all(error is not earlier for earlier in self._earlier_errors)

    def __str__(self) -> str:
        return "its writes" + "".join(f" from {file}:{line}" for file, line in self._site[:1])


def has_skipped_commit(error: BaseException) -> bool:
    """The function that has caught the error has skipped only the lines up to its current one."""
    for entry in own_entries(error):
        frame = entry.tb_frame
        resumed_at = frame.f_lineno if entry is error.__traceback__ else sys.maxsize
        if any((entry.tb_lineno, entry.tb_lasti) < commit < (resumed_at, 0) for commit in _commits(frame.f_code)):
            return True
    return False


def _commits_later(frame: FrameType) -> bool:
    code = frame.f_code
    return "commit" in code.co_names and any(commit > (frame.f_lineno, frame.f_lasti) for commit in _commits(code))


@lru_cache(maxsize=256)
def _commits(code: CodeType) -> list[tuple[int, int]]:
    """Returns the line and offset of each call. With an option such as `commit=False`, the caller decides instead."""
    parameters = code.co_varnames[:code.co_argcount + code.co_kwonlyargcount]
    if "commit" not in code.co_names or any("commit" in name for name in parameters):
        return []
    offsets = [op.offset for op in dis.get_instructions(code) if op.opcode in dis.hasname and op.argval == "commit"]
    return [(line, at) for start, end, line in code.co_lines() for at in offsets if line and start <= at < end]
