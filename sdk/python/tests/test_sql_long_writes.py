"""What the scheduler is told of a transaction that a move would roll back."""

from contextlib import suppress

import pytest

from weir import _ownership
from weir._lease import now
from weir._placements import Placement
from weir.v1.session_pb2 import Heartbeat, Work

pytestmark = pytest.mark.parametrize("store", ["sqlite3"], indirect=True)


@pytest.mark.parametrize("fails", [False, True])
def test_a_long_transaction_is_reported_until_it_ends(store, monkeypatch, fails):
    shard, placement = store.shard(1), Placement(1, 1, Work())

    def news_after(seconds):
        heartbeat = Heartbeat()
        with monkeypatch.context() as patch:
            patch.setattr(_ownership, "now", lambda: now() + seconds)
            placement.describe(shard, heartbeat)
        return [entry.long_write for entry in heartbeat.progress]

    with suppress(KeyError), store.db.transaction(shard):
        assert news_after(2) == [False]
        assert news_after(4) == [True]
        assert news_after(5) == []
        if fails:
            raise KeyError("plan")
    assert news_after(5) == [False]
