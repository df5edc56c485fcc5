"""Explains a connection that `idle_timeout` has probably ended. The driver's error does not say that it is Weir's."""

import logging

from weir._errors import add_hint
from weir._lease import now
from weir._shard import ERRORS_CAUGHT, ownership_of
from weir._sql.block import Block
from weir._sql.failures import Failure, classify
from weir._sql.streak import Streak

log = logging.getLogger("weir")

_SOURCE = "idle timeouts"


def explain_if_idle(block: Block, error: BaseException) -> None:
    """Health warns from the second time on, even if other rows succeed, because the slow call has had its effect."""
    shard = block.link.shard
    errors = (error, block.caught.error, block.caught.latest_error)
    losses = [each for each in errors if each is not None and classify(each) == Failure.DISCONNECTED]
    if not losses or not 0 < block.idle <= now() - block.began or shard.stopping.is_set():
        return
    for loss in losses:
        add_hint(loss, "probably from Weir's idle_timeout")
    remedy = f"if it can send no statement for {block.idle:g} s, raise idle_timeout [SHARD_TX_IDLE]"
    detail = f"a long block has lost its connection; {remedy}"
    log.warning("%s", detail)
    ownership = ownership_of(shard)
    streak = ownership.attachments.get(_SOURCE)
    if not streak or block.began >= streak.until:
        streak = Streak(block.began)
        ownership.attachments[_SOURCE] = streak
    streak.extend()
    if streak.count > 1:
        ownership.set_stall(_SOURCE, ERRORS_CAUGHT, detail, streak.since, until=streak.until)
