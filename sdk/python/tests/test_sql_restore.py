"""A restore parks a shard, and a failover does not."""

import time
from contextlib import closing, suppress

import pytest

import weir
from weir._shard import ownership_of
from weir.testing import eventually

on_servers = pytest.mark.parametrize("store", ["psycopg2", "psycopg", "pymysql"], indirect=True)


def replace_by_copy(store, table):
    like = f"(LIKE {table} INCLUDING ALL)"
    if "mysql" in store.driver:
        like = f"LIKE {table}"
        time.sleep(1.1)  # the server records a table's creation in whole seconds
    for statement in (
        f"CREATE TABLE copy {like}", f"INSERT INTO copy SELECT * FROM {table}", f"DROP TABLE {table}",
        f"ALTER TABLE copy RENAME TO {table}",
    ):
        store.plain(statement)


def loss_of(shard):
    loss = ownership_of(shard).loss()
    return loss and (loss.reason, loss.parks)


@on_servers
@pytest.mark.parametrize("confirms", [False, True])
def test_a_lost_claim_parks_the_shard_only_after_a_restore(store, confirms):
    def notice(shard):
        if confirms:
            assert not store.db._confirmation().confirmed([shard])
        else:
            with pytest.raises(weir.NotOwner):
                store.write(shard, 0)
        return loss_of(shard)

    rewind = f"UPDATE weir_shard_fence SET epoch = epoch - 1 WHERE changefeed = '{store.group}'"
    first, second = store.shard(10), store.shard(20)
    store.write(first, 1)
    store.plain(rewind)
    assert notice(first) == ("SHARD_CLAIM_LOST", False)
    store.write(second, 2)
    store.plain(rewind)
    replace_by_copy(store, "weir_shard_fence")
    assert notice(second) == ("SHARD_TABLE_REPLACED", True)
    store.write(store.shard(30), 3)
    assert store.values() == [1, 2, 3]


@on_servers
@pytest.mark.parametrize("table, change, parks", [
    ("weir_shard_fence", "epoch = epoch - 1 WHERE changefeed", True),
    ("weir_shard_cursor", "last_id = 0 WHERE group_name", True),
    ("weir_shard_fence", "epoch = epoch WHERE changefeed", False),
])
def test_a_restore_between_two_attempts_parks_the_shard(store, weir_cluster, table, change, parks):
    events, attempts = store.made_up_events(), []

    def batch(tx, cursor):
        if cursor.after.id == 5:
            raise Rewound
        cursor.take(0, (0, 5))

    def handler(shard):
        with suppress(Rewound):
            store.db.consume(shard, "c", batch, **events)
        attempts.append(shard.token)
        if len(attempts) == 1:
            store.plain(f"UPDATE {table} SET {change} = '{store.group}'")
            replace_by_copy(store, table)
            raise RuntimeError("the table of events is missing")
        shard.stopping.wait()

    def is_parked():
        return weir_cluster.command("group", "shards", store.group)["shards"][0].get("parked", False)

    weir_cluster.start(handler, store.group, count=1)
    eventually(lambda: len(attempts) == 2 or (attempts and is_parked()))
    assert is_parked() == parks


@pytest.mark.parametrize("store, table, change, succession", [
    ("psycopg2", "weir_shard_fence", "epoch = epoch - 1 WHERE changefeed", "move"),
    ("psycopg2", "weir_shard_fence", "epoch = epoch - 1 WHERE changefeed", "death"),
    ("psycopg", "weir_shard_cursor", "last_id = 0 WHERE group_name", "split"),
    ("pymysql", "weir_shard_cursor", "last_id = 0 WHERE group_name", "death"),
    ("psycopg2", "weir_shard_fence, weir_shard_cursor", None, "death"),
    ("psycopg", "weir_shard_fence, weir_shard_cursor", None, "split"),
], indirect=["store"])
def test_the_next_owner_notices_a_restore(store, weir_cluster, table, change, succession):
    """No owner fails, and none sees the table being replaced. Without a change, the tables are only rebuilt."""
    events, consumed = store.made_up_events(), []

    def batch(tx, cursor):
        if cursor.after.id == 5:
            raise Rewound
        cursor.take(0, (0, 5))

    def handler(shard):
        with suppress(Rewound):
            store.db.consume(shard, "c", batch, **events)
        consumed.append(shard.token)
        shard.stopping.wait()

    def shards():
        return weir_cluster.command("group", "shards", store.group)["shards"]

    def parked():
        return [shard["reason"] for shard in shards() if shard["parked"]]

    first = weir_cluster.start(handler, store.group, count=1, resizable=True)
    eventually(lambda: consumed and shards()[0].get("cursors"))  # the notes arrive with them
    second = weir_cluster.start(handler, store.group, count=1, resizable=True)
    if change:
        store.plain(f"UPDATE {table} SET {change} = '{store.group}'")
        replace_by_copy(store, table)
    else:
        with closing(store.connect()) as connection:
            connection.autocommit = True
            connection.cursor().execute(f"VACUUM FULL {table}")
    if succession == "death":
        weir_cluster.cut_lease(first)
    elif succession == "move":
        eventually(lambda: second.ready)
        weir_cluster.command("group", "move", store.group, "0", "--to", second.node)
    else:
        weir_cluster.command("group", "resize", store.group, "--shards", "2")
    heirs = 2 if succession == "split" else 1
    eventually(lambda: len(consumed) - 1 + len(parked()) == heirs)
    assert parked() == (["SHARD_TABLE_REPLACED"] * heirs if change else [])


def test_a_shard_that_misses_the_table_of_the_fence_creates_nothing(store):
    shard = store.shard(1)
    store.write(shard, 1)
    store.plain("DROP TABLE weir_shard_fence")
    with pytest.raises(weir.NotOwner):
        store.write(shard, 2)
    assert loss_of(shard) == ("SHARD_TABLE_REPLACED", True)
    with pytest.raises(Exception, match="weir_shard_fence"):
        store.plain("DELETE FROM weir_shard_fence")
    store.write(store.shard(2), 3)


class Rewound(Exception):
    pass


@on_servers
@pytest.mark.parametrize("restores", [False, True])
def test_a_cursor_that_goes_back_parks_the_shard_only_after_a_restore(store, restores, monkeypatch):
    shard, events = store.shard(1, "0", 1), store.made_up_events()
    batches = []

    def batch(tx, cursor):
        batches.append(cursor.after.id)
        if batches == [0]:
            cursor.take(0, (0, 5))
        elif cursor.after.id == 0:
            raise Rewound

    def repeat(shard, step, *_):
        while batches != [0, 5]:
            step()
        store.plain(f"UPDATE weir_shard_cursor SET last_id = 0 WHERE group_name = '{store.group}'")
        if restores:
            replace_by_copy(store, "weir_shard_cursor")
        for _ in range(3):
            step()

    monkeypatch.setattr("weir._sql.fenced.repeat", repeat)
    with pytest.raises(weir.NotOwner if restores else Rewound):
        store.db.consume(shard, "c", batch, **events)
    assert loss_of(shard) == (("SHARD_TABLE_REPLACED", True) if restores else None)
