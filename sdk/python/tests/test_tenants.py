"""Schedules, several loops in one handler, traces, declared shards and the causes of stops."""

import asyncio
import dataclasses
import itertools
import queue
import threading
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta, timezone

import pytest
from sql_fixtures import Store, database

import weir
import weir.sql
from weir._cursors import UsedCursors
from weir._shard import ownership_of
from weir._sql import together
from weir.testing import eventually

LONG_AGO = datetime(2020, 1, 1, tzinfo=timezone.utc)
MINUTE, HOUR = timedelta(minutes=1), timedelta(hours=1)


class Enough(Exception):
    pass


@pytest.fixture
def postgres(tmp_path):
    store = Store("psycopg", tmp_path)
    yield store
    store.db.close()


def with_tenure(shard, **changes):
    ownership_of(shard).tenure = dataclasses.replace(ownership_of(shard).tenure, **changes)
    return shard


def run_periods(store, shard, count, interval=HOUR, since=LONG_AGO, name="c", **options):
    """Commits some periods and fails the next. Returns their minutes. The table's key rejects a repeated one."""
    periods = []

    def job(tx, period):
        start, end = ((at - LONG_AGO) // MINUTE for at in period)
        tx.execute(store.insert(end))
        if len(periods) == count:
            raise Enough
        periods.append((start, end))

    with suppress(Enough):
        store.db.every(shard, name, job, interval=interval, since=since, **options)
    return periods


def sleep_for_a_year(store, shard):
    since = datetime.now(timezone.utc) + timedelta(days=365)
    store.db.every(shard, "c", lambda *_: pytest.fail("a period has run early"), interval=HOUR, since=since)


def test_every_continues_through_new_owners_and_intervals(store):
    stale, owner = store.shard(1, "acme", 0), store.shard(2, "acme", 0)
    assert run_periods(store, stale, 0, since=LONG_AGO + 50 * MINUTE) == []
    assert run_periods(store, stale, 2, since=datetime.now(timezone.utc)) == [(50, 60), (60, 120)]
    assert run_periods(store, owner, 2, interval=45 * MINUTE) == [(120, 135), (135, 180)]
    with pytest.raises(weir.NotOwner):
        run_periods(store, stale, 1)
    assert store.values() == [60, 120, 135, 180]
    which = f"FROM weir_shard_cursor WHERE group_name = '{store.group}' AND cursor_name = 'job:c'"
    assert store.plain(f"SELECT last_id {which} AND shard = 'acme'") == [(LONG_AGO + 3 * HOUR).timestamp() * 1000]
    store.plain(f"DELETE {which}")
    with pytest.raises(weir.NotOwner, match="SHARD_CURSOR_LOST"):
        run_periods(store, owner, 1)


def successor(store, earlier, token):
    """Returns a later ownership, with the cursors that the cluster has learned from the first."""
    shard = store.shard(token, "acme", 0)
    ownership_of(shard).cursors = UsedCursors(ownership_of(earlier).cursors.unrecorded())
    return shard


def test_every_parks_a_shard_whose_row_is_deleted(store):
    first = store.shard(1, "acme", 0)
    delete = f"DELETE FROM weir_shard_cursor WHERE group_name = '{store.group}' AND shard = 'acme'"
    assert run_periods(store, first, 1) == [(0, 60)]
    store.plain(delete)
    for shard in [first, successor(store, first, 2)]:
        with pytest.raises(weir.NotOwner, match="SHARD_CURSOR_LOST") as lost:
            run_periods(store, shard, 1)
    remedy = str(lost.value).partition(" run: ")[2]
    store.plain(remedy.replace("MILLISECONDS", str(int((LONG_AGO + HOUR).timestamp() * 1000))))
    assert run_periods(store, successor(store, first, 3), 1) == [(60, 120)]

    store.plain(delete)
    added_again = store.shard(4, "acme", 0)
    assert run_periods(store, added_again, 1, since=LONG_AGO + 2 * HOUR) == [(120, 180)]
    store.plain(delete)
    store.plain(f"INSERT INTO weir_shard_cursor VALUES ('{store.group}', 'job:c', -1, 'any', 0, 0)")
    assert run_periods(store, added_again, 1, since=LONG_AGO + 3 * HOUR) == [(180, 240)]


def test_every_begins_after_a_start_that_has_not_committed(postgres, monkeypatch):
    first = postgres.shard(1, "acme", 0)
    with monkeypatch.context() as patch:
        patch.setattr("weir._sql.schedule.Job.take", lambda *_: fail(Enough())())
        assert run_periods(postgres, first, 1) == []
    assert run_periods(postgres, successor(postgres, first, 2), 1) == [(0, 60)]


def test_every_refuses_a_renamed_schedule(store):
    first = store.shard(1, "acme", 0)
    run_periods(store, first, 2)
    store.plain(f"DELETE FROM {store.table}")
    shard = successor(store, first, 2)
    with pytest.raises(weir.WeirError, match="SHARD_SCHEDULE_MISUSED.*repeat the time up to 2020-01-01 02:00"):
        run_periods(store, shard, 1, name="renamed")
    with pytest.raises(weir.WeirError, match="repeat the time"):  # although its first period has not ended
        run_periods(store, shard, 1, timedelta(days=200 * 365), name="longer")
    assert run_periods(store, shard, 1, name="renamed", since=LONG_AGO + 2 * HOUR) == [(120, 180)]
    assert run_periods(store, shard, 1, name="backfill", backfill=True) == [(0, 60)]
    assert run_periods(store, shard, 0, MINUTE / 60000, datetime.now(timezone.utc), "now") == []


def test_two_schedules_begin_together_although_the_shard_moves_between_their_starts(postgres):
    first = postgres.shard(1, "acme", 0)
    run_periods(postgres, first, 2)
    shard = successor(postgres, first, 2)
    other = threading.Timer(0.2, run_periods, [postgres, shard, 0])
    other.start()
    assert run_periods(postgres, shard, 1, 15 * MINUTE, name="second") == [(0, 15)]
    other.join()


def test_every_waits_for_the_end_of_a_period(store):
    shard, early = store.shard(1), []

    def job(_, period):
        early.append(period.end > datetime.now(timezone.utc))
        if len(early) == 5:
            shard.stopping.set()

    store.db.every(shard, "c", job, interval=timedelta(milliseconds=200), since=datetime.now(timezone.utc))
    assert early == [False] * 5 and shard.load == 5


def test_every_refuses_what_it_could_skip_or_repeat(postgres):
    for wrong in [{"interval": 60}, {"interval": timedelta()}, {"since": None}, {"since": datetime(2020, 1, 1)}]:
        with pytest.raises(weir.WeirError, match="SHARD_SCHEDULE_MISUSED"):
            run_periods(postgres, postgres.shard(1), 1, **wrong)
    for since, text in [(datetime(2020, 1, 1), "no time zone"), (datetime.fromtimestamp(0, timezone.utc), "after the")]:
        with pytest.raises(weir.WeirError, match=text):
            run_periods(postgres, postgres.shard(1), 1, since=since)
    with pytest.raises(weir.WeirError, match="not resizable"):
        run_periods(postgres, with_tenure(postgres.shard(1), resizable=True), 1)
    run_periods(postgres, postgres.shard(2, "0", 2), 1)
    with pytest.raises(weir.WeirError, match="different periods"):
        run_periods(postgres, postgres.shard(3, "0", 1), 1)


def test_a_sleeping_schedule_meets_the_deadline_but_hides_no_stuck_poll(weir_cluster, postgres):
    shards = []

    def handle(shard):
        shards.append(shard)
        sleep_for_a_year(postgres, shard)

    weir_cluster.start(handle, postgres.group, count=1, progress_deadline=2)
    shard = eventually(lambda: shards)[0]
    assert not shard.stopping.wait(5)
    with suppress(weir.NotOwner):
        postgres.db.poll(shard, lambda _: 0 if shard.stopping.wait(20) else pytest.fail("the poll was not stopped"))
    assert shard.stopping.is_set()


def test_a_sleeping_schedule_arrives_at_a_barrier(weir_cluster, postgres):
    weir_cluster.start(lambda shard: sleep_for_a_year(postgres, shard), postgres.group, count=1)
    weir_cluster.owner(postgres.group, "0")
    with weir.Client(weir_cluster.config(postgres.group)) as client:
        assert len(client.request_barrier("b", timeout=20).arrivals) == 1


def fail(error):
    def loop():
        raise error
    return loop


def test_together_restarts_only_the_loop_that_fails(postgres, monkeypatch):
    monkeypatch.setattr(together, "MIN_RECOVERY", 0.5)
    shard, starts, fixed = postgres.shard(1), [], threading.Event()

    def healthy():
        starts.append(1)
        postgres.db.poll(shard, lambda _: 0)

    def broken():
        shard.stopping.wait() if fixed.is_set() else fail(RuntimeError("the webhook is down"))()

    thread = threading.Thread(target=weir.sql.together, args=[shard, healthy, broken], daemon=True)
    thread.start()
    stall = eventually(ownership_of(shard).stall)
    assert stall.reason == "SHARD_TX_FAILING" and "loop 2" in stall.detail and "webhook" in stall.detail
    fixed.set()
    eventually(lambda: not ownership_of(shard).stall())
    shard.stopping.set()
    thread.join()
    assert starts == [1]


def test_together_ends_if_only_a_new_start_can_help(postgres):
    for error in [weir.Fatal("bad data"), weir.NotOwner("lost"), SystemExit()]:
        shard = postgres.shard(1)
        with pytest.raises(type(error)):
            weir.sql.together(shard, shard.stopping.wait, fail(error))
    with pytest.raises(RuntimeError, match="has returned"):
        weir.sql.together(postgres.shard(1), lambda: None)
    with pytest.raises(Enough):
        weir.sql.together(postgres.shard(1), fail(Enough()), fail(Enough()))


def test_tasks_run_a_schedule_beside_a_poll_that_fails(postgres):
    shard, polls = postgres.shard(1), []

    async def deliver(_):
        polls.append(1)
        raise Enough

    async def bill(tx, period):
        if (hours := (period.end - LONG_AGO) // HOUR) > 3 and len(polls) > 2:
            raise weir.Fatal("done")
        await tx.execute(postgres.insert(hours))

    async def main():
        async with database("asyncpg", postgres.address, 2) as db:
            await weir.sql.together_async(
                shard, lambda: db.poll(shard, deliver),
                lambda: db.every(shard, "c", bill, interval=HOUR, since=LONG_AGO),
            )

    with pytest.raises(weir.Fatal):
        asyncio.run(main())
    assert postgres.values()[:3] == [1, 2, 3]


def test_trace_surrounds_each_transaction_and_cannot_hide_its_error(postgres):
    spans, values, items = [], itertools.count(), [3, 0]

    @contextmanager
    def trace(_, tx):
        with suppress(Enough):
            yield
        spans.append((tx.kind, tx.items, tx.idle, len(postgres.values())))

    def step(tx):
        tx.execute(postgres.insert(next(values)))
        return items.pop(0) if items else fail(Enough())()

    shard = with_tenure(postgres.shard(1), trace=trace)
    with pytest.raises(Enough):
        postgres.db.poll(shard, step)
    with postgres.db.transaction(shard) as tx:
        tx.execute(postgres.insert(-1))
    assert spans == [("poll", 3, False, 1), ("poll", 0, True, 2), ("poll", 0, False, 2), ("do", 0, False, 3)]


def test_shards_are_declared_and_a_handler_tells_a_move_from_a_removal(weir_cluster):
    causes = queue.Queue()

    def handle(shard):
        shard.stopping.wait()
        causes.put((shard.name, shard.stop_cause))

    weir_cluster.command("group", "create", "g", "--named")
    first = weir_cluster.start(handle, "g")
    with weir.Client(weir_cluster.config("g")) as client:
        assert client.set_shards(["acme"]).added == ["acme"]
        assert client.set_shards([]).kept_unlisted == ["acme"]
        for wrong in ["acme", None]:
            with pytest.raises(TypeError):
                client.set_shards(wrong, allow_drop=True)
        eventually(lambda: first.shards)
        owned = next(metric for metric in weir.metrics() if metric.name == "weir_worker_shards")
        assert owned == ("weir_worker_shards", False, [({"group": "g", "node": first.node}, 1)])
        second = weir_cluster.start(handle, "g")
        weir_cluster.move("acme", second)
        assert causes.get(timeout=20) == ("acme", weir.StopCause.MOVE)

        def outdated_list():
            client.set_shards(["newer"])
            return []

        assert client.sync_shards(outdated_list, allow_drop=True).dropped == ["acme"]
        assert causes.get(timeout=20) == ("acme", weir.StopCause.SHARD_REMOVED)


def test_a_list_may_exceed_one_command(weir_cluster):
    weir_cluster.command("group", "create", "g", "--named")
    names = [f"{number:0128}" for number in range(5000)]
    with weir.Client(weir_cluster.config("g")) as client:
        client.sync_shards(lambda: names[1:], allow_drop=True)
        assert client.set_shards(names, allow_drop=True, dry_run=True).added == names[:1]


@pytest.mark.parametrize("awaited", [False, True])
def test_a_slow_sync_restores_the_shard_of_a_tenant_who_has_returned(weir_cluster, awaited):
    weir_cluster.command("group", "create", "g", "--named")
    worker = weir_cluster.start(lambda shard: shard.stopping.wait(), "g")
    lists = [["a", "c"], ["a", "b", "c"]]

    async def read():
        return lists.pop(0)

    async def sync():
        async with weir.AsyncClient(weir_cluster.config("g")) as client:
            return await client.sync_shards(read, allow_drop=True)

    with weir.Client(weir_cluster.config("g")) as client:
        client.set_shards(["a", "b"])
        eventually(lambda: len(worker.shards) == 2)
        assert client.sync_shards(lambda: ["d"], allow_drop=True, dry_run=True).dropped == ["a", "b"]
        response = asyncio.run(sync()) if awaited else client.sync_shards(lambda: lists.pop(0), allow_drop=True)
        assert (response.added, response.dropped) == (["c", "b"], ["b"])
        assert sorted(client.set_shards([]).kept_unlisted) == ["a", "b", "c"]
        lists += [["a", "b", "c"], ["d"]]  # the first response names no drop, as a replayed one does
        response = asyncio.run(sync()) if awaited else client.sync_shards(lambda: lists.pop(0), allow_drop=True)
        assert response.added == ["d"]
