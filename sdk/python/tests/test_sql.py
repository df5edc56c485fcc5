"""Claims, errors and retries on each driver. The cases with a paused owner are in shards/shardsql/cases_test.go."""

import re
import sqlite3
import threading
from contextlib import closing
from pathlib import Path

import pytest
from sql_fixtures import SERVERS, made_up_shard

import weir
import weir.sql
from weir._shard import ownership_of
from weir._sql import mysql_session, statements


def test_the_statements_are_those_of_the_format():
    def words(text):
        return re.sub(r"\s+", "", text)

    page = words((Path(__file__).parents[3] / "docs/reference/sql-fence.md").read_text())
    for name, value in vars(statements).items():
        for statement in ([value] if isinstance(value, str) else value) if name.isupper() else []:
            assert words(statement) in page, name


@pytest.mark.parametrize("name, count", [("0", 2), ("it's 100% ${token} \\ ü", 0)])
def test_a_stale_owner_is_fenced(store, name, count):
    old, new = store.shard(1, name, count), store.shard(2, name, count)
    store.write(old, 1)
    assert store.values() == [1]
    store.write(new, 2)
    with pytest.raises(weir.NotOwner, match="FENCED"):
        store.write(old, 3)
    assert ownership_of(old).loss().newer_token == 2
    with pytest.raises(weir.NotOwner, match="SHARD_CLAIMED_BY_OTHER"):
        store.write(store.shard(3, name, count, cluster="other"), 4)
    assert store.values() == [1, 2]


def test_a_claim_fences_the_overlapping_shards_of_other_counts(store):
    even, odd = store.shard(1, "0", 2), store.shard(2, "1", 2)
    store.write(even, 1)
    store.write(odd, 2)
    store.write(store.shard(4, "2", 4), 3)
    store.write(odd, 4)
    for stale in (even, store.shard(3, "0", 1)):
        with pytest.raises(weir.NotOwner, match="FENCED"):
            store.write(stale, 5)
    assert store.values() == [1, 2, 3, 4]


def test_nothing_commits_after_an_error_or_a_lapse(store):
    shard = store.shard(1)
    with pytest.raises(KeyError), store.db.transaction(shard) as cursor:
        cursor.execute(store.insert(1))
        raise KeyError
    with pytest.raises(weir.NotOwner, match="LEASE_LAPSED"), store.db.transaction(shard) as cursor:
        cursor.execute(store.insert(3))
        ownership_of(shard).period.deadline = 0
    assert store.values() == []


@pytest.mark.parametrize("store", ["psycopg2", "pymysql"], indirect=True)
def test_a_claim_names_and_spares_a_session_that_is_not_a_workers(store):
    store.write(store.shard(1), 1)
    successor = store.shard(2)
    with closing(store.connect()) as other:
        other.cursor().execute(f"SELECT 1 FROM weir_shard_fence WHERE table_name = '{store.group}/0' FOR UPDATE")
        threading.Timer(0.5, successor.stopping.set).start()
        session = other.get_backend_pid() if hasattr(other, "get_backend_pid") else other.thread_id()
        with pytest.raises(weir.WeirError, match=rf"SHARD_CLAIM_BLOCKED.*session (\d+, )*{session}\b"):
            store.write(successor, 2)
        other.commit()


@pytest.mark.parametrize("store", SERVERS, indirect=True)
def test_a_lost_connection_is_retried_and_reported(store):
    shard, stalls = store.shard(1), []

    def step(cursor):
        stalls.append(ownership_of(shard).stall())
        cursor.execute(store.insert(len(stalls)))
        if not stalls[-1]:
            mysql = "pymysql" in store.driver
            cursor.execute("KILL CONNECTION_ID()" if mysql else "SELECT pg_terminate_backend(pg_backend_pid())")
        shard.stopping.set()
        return 3

    store.db.poll(shard, step)
    assert stalls[-1].reason == "SHARD_DATABASE_WAIT"
    assert (store.values(), shard.load, ownership_of(shard).stall()) == ([len(stalls)], 3, None)


@pytest.mark.parametrize("store", SERVERS, indirect=True)
@pytest.mark.parametrize("error", [KeyError, KeyboardInterrupt])
def test_an_unread_response_to_a_hold_does_not_pass_for_the_next_one(store, monkeypatch, error):
    """The cursor is created while the hold is under way."""
    def fail(*_):
        raise error

    monkeypatch.setattr(mysql_session, "LINGER", 600)
    stale = store.shard(1)
    for value in (1, 2):
        store.write(stale, value)
    with monkeypatch.context() as patch:
        patch.setattr(store.db, "_handle", fail)
        pytest.raises(error, store.write, stale, 3)
    store.plain(f"UPDATE weir_shard_fence SET epoch = 2 WHERE changefeed = '{store.group}'")
    with pytest.raises(weir.NotOwner), store.db.transaction(stale):
        pytest.fail("the block has begun")
    assert store.values() == [1, 2]


def test_a_database_that_has_lost_the_claim_ends_the_ownership(store):
    shard = store.shard(1)
    store.write(shard, 1)
    store.plain(f"DELETE FROM weir_shard_fence WHERE changefeed = '{store.group}'")
    with pytest.raises(weir.NotOwner, match="SHARD_CLAIM_LOST"):
        store.write(shard, 2)


def test_a_read_only_transaction_claims_the_shard_and_cannot_write(store):
    old, new = store.shard(1), store.shard(2)
    store.write(old, 1)
    with store.db.transaction(new, read_only=True) as cursor:
        cursor.execute(f"SELECT v FROM {store.table}")
        assert list(cursor.fetchall()) == [(1,)]
    with pytest.raises(weir.NotOwner if store.driver == "sqlite3" else Exception, match="(?i)read.only|FENCED"):
        store.db.run(old, lambda cursor: cursor.execute(store.insert(2)), read_only=True)
    with pytest.raises(weir.NotOwner):
        store.write(old, 3)
    store.write(new, 4)
    assert store.values() == [1, 4]


def test_a_broken_connection_takes_the_idle_ones_with_it():
    db = weir.sql.Database(lambda: sqlite3.connect(":memory:"))
    with db._borrow(made_up_shard("g", 1)) as broken:
        with db._borrow(made_up_shard("g", 1)):
            pass
        assert len(db._idle) == 1
        broken.broken = True
    assert not db._idle
