"""The report that a database keeps failing a shard's transactions."""

from sql_fixtures import made_up_shard

from weir._lease import now
from weir._shard import ownership_of
from weir._sql.failing import OUTAGE_STALL, Outage
from weir._sql.failures import CommitUnknown
from weir._sql.streak import Streak


def test_a_commit_ends_a_report_that_has_raced_with_an_earlier_commit(monkeypatch):
    shard, outage, extend = made_up_shard("g", 1), Outage(), Streak.extend

    def extend_beside_a_commit(streak):
        extend(streak)
        outage.end(shard)  # as another thread may, before the failure has set its stall

    monkeypatch.setattr(Streak, "extend", extend_beside_a_commit)
    outage.note_failure(shard, CommitUnknown("SHARD_COMMIT_UNKNOWN", "lost"), now() - 2 * OUTAGE_STALL, has_run=True)
    assert ownership_of(shard).stall()
    outage.end(shard)
    assert not ownership_of(shard).stall()
