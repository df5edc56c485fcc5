"""Reports a step outside the blocks that keeps failing, such as a call to a gateway.

Each block of such a handler commits: one finds the rows, and another may record their failures. The errors must be
logged, because some handlers do their ordinary work after a timeout or a cache miss.
"""

import logging

from weir._lease import now
from weir._open_jobs import current_job
from weir._shard import Shard, ownership_of
from weir._sql.background import current_task_or_thread
from weir._sql.caught import Caught
from weir._sql.failed_rows import FailedRows
from weir._sql.failing import Attempt
from weir._sql.failures import may_mean_no_work
from weir._sql.optional import is_optional
from weir._sql.outer_series import Logged, Series
from weir._sql.paths import Path, current_path, whole_path_of
from weir._sql.rows_per_call import chunk_size
from weir._sql.streak import OUTAGE_MEMORY
from weir._sql.worker_streak import WorkerStreak

_KIND = "a step outside its transactions"
_STEPS = "the steps whose errors the current series has counted"
_COUNTED = "_weir_counted"


def note_logged(shard: Shard, error: BaseException, level: int) -> None:
    """The next block decides whether the error counts, unless another error comes first."""
    attachments = ownership_of(shard).attachments
    if _COUNTED in vars(error) or may_mean_no_work(error) or is_optional(error):
        return
    logged = Logged(
        error, level, whole_path_of(error), current_path(), now(), shard.load, chunk_size(error),
        id(current_task_or_thread()), current_job.get(),
    )
    attachments.setdefault(FailedRows, FailedRows()).add(logged.raised_at, logged.logged_at)
    earlier: Logged | None = attachments.get(Logged)
    if earlier and level < logging.ERROR <= earlier.level and logged.raised_at != earlier.raised_at:
        return  # a warning from another step must not hide the error
    if earlier and error is not earlier.error:
        if earlier.has_retry_succeeded:
            _note_retried(shard, earlier)
        elif Series in attachments or (shard.load == earlier.load and now() - earlier.time < OUTAGE_MEMORY):
            _count(shard, earlier, None)
        else:  # the handler may do its work without any block
            end_series(shard)
            logged = logged._replace(excused=earlier.excused + 1)
    attachments[Logged] = logged


def note_warning(shard: Shard) -> None:
    Attempt(shard, _KIND, None).note_failed_rows(1)


def needs_statements(shard: Shard) -> bool:
    return _has_errors(shard) or bool(_worker_streak(shard))


def _worker_streak(shard: Shard) -> WorkerStreak | None:
    return WorkerStreak.find(shard, (_KIND, None))


def _has_errors(shard: Shard) -> bool:
    attachments = ownership_of(shard).attachments
    return Logged in attachments or Series in attachments


def note_commit(shard: Shard, caught: Caught) -> None:
    if shared := _worker_streak(shard):
        shared.note_block_beside_step(shard, caught, _has_errors(shard))
    if not _has_errors(shard):
        return
    attachments = ownership_of(shard).attachments
    logged: Logged | None = attachments.pop(Logged, None)
    if caught.has_success:
        end_series(shard)
        return
    path = current_path()
    is_for_failed_row = attachments[FailedRows].note_block(path)
    if logged and logged.has_retry_succeeded:
        _note_retried(shard, logged)
    elif logged:
        attachments.setdefault(Series, Series(logged)).add(logged, path, caught)
        _count(shard, logged, caught)
        Attempt(shard, _KIND, None).note_failed_rows(logged.excused)
    series: Series | None = attachments.get(Series)
    if not series:
        return
    if logged:
        rows = int(not caught.outer_error and logged.is_passed_by(path) and logged.raised_at == series.step)
    else:
        rows = 0 if is_for_failed_row else series.rows_without_error(path, caught)
    series.found_rows.note_load(shard.load, series.rows_per_call)
    if rows and series.is_ended_by(path):
        end_series(shard)
    elif rows:
        _note_unproven(shard, series, series.calls_for(rows, path, caught), path)
    series.note_block(path, caught)


def _count(shard: Shard, logged: Logged, commit: Caught | None) -> None:
    Attempt(shard, _KIND, None).doubted(logged.error, logged.raised_at, commit)
    attachments = ownership_of(shard).attachments
    attachments.setdefault(_STEPS, set()).add(logged.raised_at)
    if series := attachments.get(Series):
        series.found_rows.note_load(shard.load, series.rows_per_call)
        series.found_rows.note_error(logged.chunk)


def _note_retried(shard: Shard, logged: Logged) -> None:
    """A successful retry excuses the earlier attempts, but no other step."""
    if ownership_of(shard).attachments.get(_STEPS) == {logged.raised_at}:
        end_series(shard)


def _note_unproven(shard: Shard, series: Series, calls: float, block: Path) -> None:
    attempt = Attempt(shard, _KIND, None)
    attempt.note_unproven(calls, [block], block, series.trusts_return(block, calls), series.found_rows)
    if not attempt.follows_failure:
        end_series(shard)


def note_failed_block(shard: Shard, error: BaseException) -> None:
    """Such an error is counted at the site of its block, even if a warning was logged during the rollback."""
    vars(error)[_COUNTED] = True
    attachments = ownership_of(shard).attachments
    if (logged := attachments.get(Logged)) and logged.error is error:
        attachments.pop(Logged, None)


def end_series(shard: Shard) -> None:
    ownership_of(shard).attachments.pop(Series, None)
    ownership_of(shard).attachments.pop(_STEPS, None)
    Attempt(shard, _KIND, None).succeeded()
