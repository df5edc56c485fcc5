"""Reports a step outside the blocks that keeps failing, such as a call to a gateway.

Each block of such a handler commits: one finds the rows, and another, in the `except` clause, records their failures.
"""

from weir._shard import Shard, ownership_of
from weir._sql.caught import Caught
from weir._sql.failing import Attempt
from weir._sql.failures import may_mean_no_work
from weir._sql.logged import take_logged
from weir._sql.optional import is_optional
from weir._sql.paths import Path, current_path, order, path_of

_KIND = "a step outside its transactions"


def note_commit(shard: Shard, caught: Caught) -> None:
    """Needs the error to be logged, because some handlers do their ordinary work after a timeout or a cache miss."""
    attachments = ownership_of(shard).attachments
    error = caught.outer_error
    if error is not None and take_logged(error) and not may_mean_no_work(error) and not is_optional(error):
        attachments[_KIND] = (error, _whole_path(error))
        Attempt(shard, _KIND, None).doubted(error, caught)
    elif failure := attachments.get(_KIND):
        # A block before the failing step, or one that ends with a read in another task, only looks for work.
        place = order(current_path(), failure[1])
        if error is not failure[0] and (place > 0 or (place == 0 and caught.ends_with_write)):
            forget(shard)


def forget(shard: Shard) -> None:
    """Also follows the failure of a block, which is counted at its own site."""
    if ownership_of(shard).attachments.pop(_KIND, None):
        Attempt(shard, _KIND, None).succeeded()


def _whole_path(error: BaseException) -> Path:
    failure = path_of(error)
    functions = [point.function for point in current_path()]
    callers = functions.index(failure[0].function) if failure and failure[0].function in functions else 0
    return current_path()[:callers] + failure
