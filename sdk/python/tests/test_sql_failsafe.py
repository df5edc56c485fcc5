"""Claims and confirmations of failsafe mode on each driver."""

import pytest
from sql_fixtures import engine_for

import weir
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of
from weir._sql import confirm
from weir.testing import eventually


def claimed(db, *shards):
    """Returns a function that confirms all the shards at once, and returns the reason of each loss."""
    failsafe = db.failsafe(600)
    for shard in shards:
        failsafe.claim(shard)

    def reasons():
        confirmed = failsafe.confirm.confirmed(shards)
        return ["" if shard in confirmed else ownership_of(shard).loss().reason for shard in shards]

    return reasons


@pytest.mark.parametrize("store", ["psycopg2", "pymysql"], indirect=True)
def test_transactions_commit_until_an_idle_successor_has_claimed(store, weir_cluster):
    shards = []

    def handle(shard):
        shards.append(shard)
        shard.stopping.wait()

    def join():
        worker = weir_cluster.start(handle, store.group, count=1, lease=1, failsafe=store.db.failsafe(600))
        eventually(lambda: worker.ready and shards)
        return worker

    first = join()
    join()
    weir_cluster.begin_outage()
    assert not shards[0].stopping.wait(1)  # beyond the lease that the claim itself gives
    store.write(shards[0], 1)
    weir_cluster.end_outage()
    weir_cluster.cut_lease(first)
    eventually(lambda: len(shards) == 2)
    with pytest.raises(weir.NotOwner, match="FENCED"):
        store.write(shards[0], 2)
    assert store.values() == [1]


def test_a_confirmation_has_a_result_for_each_shard(store, monkeypatch):
    monkeypatch.setattr(confirm, "BATCH", 2)
    reasons = claimed(store.db, *(store.shard(5, str(n), 8) for n in range(3)), store.shard(5, "3", 4))
    assert reasons() == [""] * 4
    store.write(store.shard(6, "1", 8), 1)
    store.plain(f"UPDATE weir_shard_fence SET epoch = 1 WHERE table_name = '{store.group}/2'")
    store.plain(f"DELETE FROM weir_shard_fence WHERE table_name = '{store.group}/3'")
    assert reasons() == ["", "FENCED", "SHARD_CLAIM_LOST", "SHARD_CLAIM_LOST"]


def test_a_confirmation_notices_that_a_failover_has_lost_half_of_a_claim(store):
    stale = claimed(store.db, store.shard(1, "0", 2), store.shard(2, "1", 2))
    successor = claimed(store.db, store.shard(3, "3", 4))
    assert successor() == [""]
    store.plain(f"UPDATE weir_shard_fence SET claim = 0 WHERE changefeed = '{store.group}'")
    assert stale() == ["", "FENCED"]
    assert successor() == ["SHARD_CLAIM_LOST"]


def test_a_confirmation_waits_for_no_transaction_and_is_no_progress(store):
    store.db = weir.sql.Database(store.connect, max_connections=1)
    shard = store.shard(1, "it's 100% ${token} \\ ü", 0)
    reasons = claimed(store.db, shard)
    with store.db.transaction(shard):
        assert reasons() == [""]
        assert ownership_of(shard).progressed_at is None


@pytest.mark.parametrize("store", ["psycopg2", "pymysql", "sqlite3"], indirect=True)
def test_an_engine_confirms_from_a_new_snapshot_each_time(store):
    engine = engine_for(store.driver, store.connect)
    reasons = claimed(weir.sqlalchemy.Database(engine), store.shard(1))
    assert reasons() == [""]
    store.write(store.shard(2), 1)
    assert reasons() == ["FENCED"]
    engine.dispose()


def test_a_confirmation_notices_a_successor_whose_claim_waits(store):
    reasons = claimed(store.db, store.shard(1))
    store.plain(f"UPDATE weir_shard_fence SET epoch = 2 WHERE table_name = '{store.group}:2/0'")
    assert reasons() == ["FENCED"]


@pytest.mark.parametrize("store", ["psycopg2", "psycopg"], indirect=True)
def test_a_worker_leaves_its_connections_to_a_read_only_server(store):
    """A connection's own setting stands for the old server, so that a new connection finds a writable one."""
    first, second = store.shard(1), store.shard(1, "1")
    for value, shard in enumerate([first, second]):  # a hold, and then a claim
        store.db.run(first, lambda cursor: cursor.execute("SET default_transaction_read_only = on"))
        store.write(shard, value)
    assert store.values() == [0, 1]


def test_a_replica_confirms_nothing(store, monkeypatch):
    """The server is shared with other tests, so this negates the condition instead of making it read-only."""
    shard = store.shard(1)
    reasons = claimed(store.db, shard)
    dialect = store.db._unfenced(shard, type)
    monkeypatch.setattr(dialect, "server_is_read_only", f"NOT ({dialect.server_is_read_only})")
    store.db._state(shard).owner.values.clear()
    with pytest.raises(weir.WeirError, match="replica"):
        reasons()
    shard.check()
