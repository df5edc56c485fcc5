"""The application's choice for the writes of a SQLAlchemy session that ends without a commit.

On an engine they are discarded, and applications rely on that after a bad row. On a connection with an open transaction
they stay, and applications that only flush rely on that. Nothing that a session does tells the two kinds apart.
"""

from functools import partial

from weir._lease import now
from weir._log import log
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of
from weir._sql.block import Block
from weir._sql.failures import RolledBack

HOW_TO_CHOOSE = "pass explicit_commits=True to the database if your code calls commit() for all work, or else False"


class SessionPolicy:
    """Release 0.4.0 had no choice and kept all writes, so a database that existed then `keeps_in_doubt`."""

    def __init__(self, explicit_commits: bool | None, keeps_in_doubt: bool) -> None:
        if explicit_commits not in (None, True, False):
            raise TypeError(f"explicit_commits must be True or False, not {explicit_commits!r}")
        self.discards = bool(explicit_commits)
        self.is_chosen = explicit_commits is not None
        self.accepts_one_transaction = self.is_chosen and not self.discards
        self._keeps_in_doubt = keeps_in_doubt
        self._logged: set[str] = set()

    def note_session(self) -> None:
        """Weir cannot know whether a session that ends without `commit()` was meant to, so it asks once."""
        if not self.is_chosen:
            self._log_once(f"db.session commits whatever it has written, even without commit(); {HOW_TO_CHOOSE}")

    def doubt(self, block: Block, problem: str) -> None:
        """Handles writes that may be unwanted, if the application has not chosen."""
        if self._keeps_in_doubt:
            self.warn(block, f"a session {problem}, and its block has committed them; {HOW_TO_CHOOSE}")
        else:
            refuse(block, problem, HOW_TO_CHOOSE)

    def reject_leftover(self, block: Block, state: str) -> None:
        """Handles state that a real commit would have ended. Programs of release 0.4.0 only get a warning."""
        problem = f"has kept {state} after its commit(), which only sets a savepoint here"
        remedy = "use db.session with explicit_commits=True for real commits, or False if it is meant to last"
        if self._keeps_in_doubt and not self.is_chosen:
            self.warn(block, f"a session {problem}; {remedy}")
        else:
            refuse(block, problem, remedy)
            block.check()

    def warn(self, block: Block, detail: str) -> None:
        """Reports to health once the block has committed, ahead of the listeners, which may raise."""
        block.on_commit.insert(0, partial(self.report, block.link.shard, detail))

    def report(self, shard: Shard, detail: str) -> None:
        """The report lasts as long as the shard runs here, because later work does not repair the data."""
        self._log_once(detail)
        since = ownership_of(shard).attachments.setdefault(SessionPolicy, now())
        ownership_of(shard).set_stall(SessionPolicy, ERRORS_CAUGHT, detail, since)

    def _log_once(self, message: str) -> None:
        if message not in self._logged:
            self._logged.add(message)
            log.warning("%s", message)


def refuse(block: Block, problem: str, remedy: str) -> None:
    """Raises nothing yet, because the application may be about to raise a better error."""
    message = f"a session {problem}, so the transaction is not committed; {remedy}"
    block.spoil(RolledBack("SHARD_TX_ROLLED_BACK", message))
