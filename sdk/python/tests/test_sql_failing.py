"""What health says of the errors that leave a transaction or a poll."""

import logging
from contextlib import suppress

import pytest
from sql_fixtures import health_of

from weir._shard import ownership_of
from weir._sql import failing, polling

pytestmark = pytest.mark.parametrize("store", ["psycopg"], indirect=True)


def stalled_steps(store, between=lambda shard: None):
    """Runs ten blocks, of which only the seventh commits."""
    shard, stalls = store.shard(1), {}
    for step in range(10):
        with suppress(KeyError), store.db.transaction(shard):
            shard.load += 1
            if step != 6:
                raise KeyError("plan")
        between(shard)
        if stall := ownership_of(shard).report():
            stalls[step] = stall
    assert all(stall.reason == "SHARD_TX_FAILING" and "plan" in stall.detail for stall in stalls.values())
    return list(stalls)


def test_blocks_that_keep_failing_are_a_stall_until_one_commits(store, in_handler, monkeypatch):
    assert stalled_steps(store) == [], "they have not failed for long"
    monkeypatch.setattr(failing, "STREAK_STALL", 0)
    assert stalled_steps(store) == [4, 5]
    assert stalled_steps(store, between=lambda shard: shard.progress()) == []


def test_the_errors_of_other_threads_may_be_those_of_clients(store, monkeypatch):
    monkeypatch.setattr(failing, "STREAK_STALL", 0)
    assert stalled_steps(store) == []


def test_errors_that_a_block_catches_are_its_own(store, in_handler, monkeypatch):
    monkeypatch.setattr(failing, "STREAK_STALL", 0)
    shard = store.shard(1)
    for _ in range(10):
        with store.db.transaction(shard):
            try:
                raise OSError("a secret")
            except OSError:
                logging.exception("the delivery has failed")
    assert health_of(shard) == "ok"


def test_a_failed_poll_is_a_stall_until_the_next_progress(store, monkeypatch):
    shard = store.shard(1)
    for delay, health in (30, "ok"), (0, "stalled"):
        monkeypatch.setattr(polling, "ENDED_POLL_AFTER", delay)
        with pytest.raises(ZeroDivisionError):
            store.db.poll(shard, lambda cursor: 1 // 0)
        assert health_of(shard) == health
    assert "by zero" in ownership_of(shard).report().detail
    store.db.run(shard, lambda cursor: None)
    assert health_of(shard) == "ok"
