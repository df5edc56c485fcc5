"""Calendars, turns at the pool, late schedules, the names of loops, and fake shards."""

import asyncio
import itertools
import json
import queue
import threading
import time
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from sql_fixtures import ASYNC_KINDS, Store, database, django_alias, engine_for

import weir
import weir.django
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of
from weir._sql import fenced, lateness
from weir._sql.schedule import Periods
from weir.sql import daily, monthly, weekly
from weir.testing import FakeShard, eventually

weir.django.allow_unfenced_threads()

VECTORS = json.loads((Path(__file__).parents[3] / "shards/testdata/calendar_vectors.json").read_text())
LONG_AGO = datetime(2020, 1, 1, tzinfo=timezone.utc)
SECOND, HOUR, DAY = timedelta(seconds=1), timedelta(hours=1), timedelta(days=1)


@pytest.fixture
def postgres(tmp_path):
    store = Store("psycopg", tmp_path)
    yield store
    store.db.close()


def period_from(start, calendar):
    return Periods("c", None, calendar).starting_at(round(start.timestamp() * 1000))


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: f"{vector['zone']}: {vector['case']}")
def test_calendars_match_the_vectors(vector):
    zone, at = vector["zone"], datetime.fromisoformat(vector["start"])
    calendars = {
        "daily": daily(zone), "weekly": weekly(zone, vector.get("iso_weekday", 1) - 1),
        "monthly": monthly(zone, vector.get("day", 1)),
    }
    for end in vector["ends"]:
        period = period_from(at, calendars[vector["calendar"]])
        assert period == (at, datetime.fromisoformat(end))
        at = period.end


def test_a_period_is_in_utc_and_has_its_true_length():
    period = period_from(datetime(2024, 3, 30, 23, tzinfo=timezone.utc), daily("Europe/Berlin"))
    assert [at.isoformat() for at in period] == ["2024-03-30T23:00:00+00:00", "2024-03-31T22:00:00+00:00"]
    assert period_from(LONG_AGO, lambda start: start + DAY - timedelta(microseconds=1)).end == LONG_AGO + DAY
    months = Periods("c", None, monthly("UTC"))
    assert months.usual_length(period_from(LONG_AGO - 2 * SECOND, monthly("UTC"))) == (31 * DAY).total_seconds()


def test_a_calendar_that_makes_no_sense_is_refused():
    for wrong in [lambda: daily(None), lambda: daily("Mars/Olympus"), lambda: daily(""), lambda: weekly("UTC", 7),
                  lambda: monthly("UTC", 0), lambda: monthly("UTC", 32)]:
        with pytest.raises(weir.WeirError, match="SHARD_SCHEDULE_MISUSED"):
            wrong()
    db, hours = weir.sql.Database(lambda: pytest.fail("nothing may be recorded")), itertools.count(1)
    for text, options in [
        ("or a calendar", {}),
        ("both an interval and a calendar", {"interval": HOUR, "calendar": daily("UTC")}),
        ("pass a function", {"calendar": "0 0 * * *"}),
        ("after that start", {"calendar": lambda start: start}),
        ("has a time zone", {"calendar": lambda start: (start + DAY).replace(tzinfo=None)}),
        ("has a time zone", {"calendar": lambda start: start.timestamp() + 60}),
        ("two different ends", {"calendar": lambda start: start + next(hours) * HOUR}),
    ]:
        with pytest.raises(weir.WeirError, match=f"SHARD_SCHEDULE_MISUSED.*{text}"):
            db.every(FakeShard("acme"), "c", print, since=LONG_AGO, **options)


def test_an_invoice_is_due_monthly_in_the_tenants_zone(store):
    sign_up, new_year = (datetime(2090, *at, tzinfo=timezone.utc) for at in [(1, 15, 12), (12, 31, 18, 30)])
    periods = []

    def bill(tx, period):
        periods.append(period)
        tx.execute(store.insert(len(periods)))

    def handler(zone):
        return lambda shard: store.db.every(shard, "invoices", bill, calendar=monthly(zone), since=sign_up)

    shard = FakeShard("acme", store.group)
    with shard.running(handler("Asia/Kolkata")):
        shard.await_schedule("invoices")  # it now sleeps
        for until, months in [(new_year - SECOND / 1000, 11), (new_year, 12)]:
            shard.set_time(until)
            shard.await_schedule("invoices")
            local = [period.start.astimezone(timezone(5.5 * HOUR)) for period in periods]
            assert [start.month for start in local] == store.values() == [*range(1, months + 1)]
    shard = shard.successor()
    with shard.running(handler("America/New_York")):
        shard.set_time(new_year + 40 * DAY)
        shard.await_schedule("invoices")
    assert len(periods) == 14 and all(a.end == b.start for a, b in itertools.pairwise(periods))


def test_a_fake_shard_is_fenced_out_and_shows_its_handlers_error(postgres):
    stale = FakeShard("acme", postgres.group)
    owner = stale.successor()
    postgres.db.run(stale, lambda tx: tx.execute(postgres.insert(1)))
    postgres.db.run(owner, lambda tx: tx.execute(postgres.insert(2)))
    with pytest.raises(weir.NotOwner):
        postgres.db.run(stale, lambda tx: tx.execute(postgres.insert(3)))
    assert postgres.values() == [1, 2] and owner.owned()
    owner.cut_lease()
    assert owner.stopping.is_set() and not owner.owned()

    shard = owner.successor()
    with pytest.raises(ZeroDivisionError):
        with shard.running(lambda s: postgres.db.every(s, "c", lambda *_: 1 / 0, interval=HOUR, since=LONG_AGO)):
            shard.await_schedule("c")


def test_a_fake_shard_cannot_touch_a_real_group(postgres):
    postgres.db.run(postgres.shard(1, "acme", 0), lambda tx: tx.execute(postgres.insert(1)))
    with pytest.raises((weir.WeirError, weir.NotOwner), match="cluster"):
        postgres.db.run(FakeShard("acme", postgres.group), lambda tx: tx.execute(postgres.insert(2)))
    assert postgres.values() == [1]


def test_a_fake_shard_runs_a_coroutine_function(postgres):
    async def bill(tx, period):
        await tx.execute(postgres.insert(period.start.month))

    async def handle(shard):
        async with database("asyncpg", postgres.address) as db:
            await db.every(shard, "c", bill, calendar=monthly("UTC"), since=LONG_AGO)

    shard = FakeShard("acme", postgres.group, time=LONG_AGO + 91 * DAY)
    with shard.running(handle):
        shard.await_schedule("c")
    assert postgres.values() == [1, 2, 3]


def test_midnight_leaves_half_of_the_pool_and_holds_up_nobody(weir_cluster, postgres):
    tenants, db = 20, weir.sql.Database(postgres.connect, 4)
    starts, running, peaks, proceed = [], [], [], threading.Event()

    def handle(shard):
        def job(tx, _):
            running.append(shard)
            peaks.append(len(running))
            while not proceed.wait(0.05):  # a long job that works
                tx.execute("SELECT 1")
                shard.progress()
            tx.execute(postgres.insert(shard.name))
            running.remove(shard)

        starts.append(shard)
        db.every(shard, "c", job, calendar=daily("UTC"), since=LONG_AGO)

    def await_all():
        for number in range(tenants):
            weir_cluster.await_schedule(postgres.group, str(number), "c")

    def excuse_the_start():  # on a busy machine, the claims can take longer than the deadline
        while not has_started.wait(0.2):
            for shard in starts:
                shard.progress()

    has_started = threading.Event()
    threading.Thread(target=excuse_the_start, daemon=True).start()
    weir_cluster.set_time(LONG_AGO)
    worker = weir_cluster.start(handle, postgres.group, count=tenants, progress_deadline=3)
    try:
        await_all()
    finally:
        has_started.set()
    eventually(lambda: len(worker.shards) == tenants)
    before = len(starts)
    weir_cluster.set_time(LONG_AGO + DAY)
    time.sleep(4)
    try:
        db.run(starts[-1], lambda tx: tx.execute("SELECT 1"))
        assert not any(ownership_of(shard).stall() for shard in starts[-tenants:])
    finally:
        proceed.set()
    await_all()
    assert (len(starts), max(peaks), len(postgres.values())) == (before, 2, tenants)
    db.close()


@pytest.mark.parametrize("kind", ASYNC_KINDS)
def test_the_jobs_of_tasks_take_turns_also_in_a_catch_up(postgres, kind, monkeypatch):
    monkeypatch.setattr(fenced, "TURN_LENGTH", 0.05)
    shards, order = [FakeShard(name, postgres.group, time=LONG_AGO + 4 * HOUR) for name in "ab"], []

    async def schedule(db, shard):
        async def job(*_):
            order.append(shard.name)
            await asyncio.sleep(0.05 if len(order) > 1 else 0.5)  # for the other shard to queue
            order.append(shard.name)

        await db.every(shard, "c", job, interval=HOUR, since=LONG_AGO)

    async def main():
        async with database(kind, postgres.address, 3) as db:
            tasks = [asyncio.create_task(schedule(db, shard)) for shard in shards]
            for shard in shards:
                await asyncio.to_thread(shard.await_schedule, "c")
                shard.stop()
            await asyncio.gather(*tasks)

    asyncio.run(main())
    assert "".join(order) in ("aabb" * 4, "bbaa" * 4)


@pytest.mark.parametrize("front_end", ["sqlalchemy", "django"])
def test_each_database_object_of_a_pool_has_the_same_share(postgres, front_end):
    engine = engine_for("psycopg2", lambda: Store("psycopg2", postgres.file).connect(), pool_size=2, max_overflow=0)
    alias = django_alias("psycopg", postgres.address)
    weir.django.connections.settings[alias]["WEIR_MAX_CONNECTIONS"] = 4
    shards = [FakeShard(name, postgres.group, time=LONG_AGO + 2 * HOUR) for name in "abc"]
    alone = threading.Lock()

    def job(*_):
        assert alone.acquire(blocking=False)
        time.sleep(0.1)
        alone.release()

    def handle(shard):
        db = weir.django.Database(alias) if front_end == "django" else weir.sqlalchemy.Database(engine)
        db.every(shard, "c", job, interval=HOUR, since=LONG_AGO)
        weir.django.connections.close_all()

    with ExitStack() as stack:
        for shard in shards:
            stack.enter_context(shard.running(handle))
        for shard in shards:
            shard.await_schedule("c")
    engine.dispose()
    assert [shard.load for shard in shards] == [2, 2, 2]


def test_a_wait_for_a_turn_ends_for_a_barrier_and_a_stop(weir_cluster, postgres):
    db, began = weir.sql.Database(postgres.connect, 2), queue.Queue()

    def handle(shard):
        db.every(shard, "c", lambda *_: (began.put(shard), shard.stopping.wait()), interval=HOUR, since=LONG_AGO)

    holder = FakeShard("holder", postgres.group + "-other")
    with holder.running(handle):
        assert began.get(timeout=20) is holder
        worker = weir_cluster.start(handle, postgres.group, count=1)
        eventually(lambda: weir_cluster.owner(postgres.group, "0"))
        eventually(lambda: db._jobs()[0]._waiting)
        with weir.Client(weir_cluster.config(postgres.group)) as client:
            assert len(client.request_barrier("b", timeout=5).arrivals) == 1
        worker.stop()
        worker.ended.result(5)
        assert began.empty() and not db._jobs()[0]._waiting
    db.close()


def late_spans(period, start, queued, *jobs):
    """Is `lateSpans` of Go's every_late_test.go."""
    state, spans, now, due = lateness.Lateness(), [], start, 0

    def pass_until(until):
        is_late = until >= state.late_at
        if is_late != len(spans) % 2:
            spans.append(state.late_at if is_late else until)
        return until

    state.expect(now, 1, now - due, period)
    now = pass_until(now + queued)
    for number, takes in enumerate(jobs, 2):
        now = pass_until(max(now, due))
        state.set_running(now, True)
        now, due = pass_until(now + takes), due + period
        state.expect(now, number, now - due, period)
        state.set_running(now, False)
        pass_until(now)
    return spans


def test_a_schedule_is_late_only_if_it_gains_no_ground():
    hour, day, month = 3600, 86400, 30 * 86400
    assert late_spans(month, 0, 0, 60, 60) == [], "an honest monthly job"
    assert late_spans(day, 0, 3 * hour, 1) == [], "a long queue at midnight"
    assert late_spans(1, hour, 0, *[0.9] * 100) == [], "a slow catch-up"
    assert late_spans(1, 0, 0, 20, *[0] * 10) == [5, 20], "a hang, and then a catch-up"
    assert late_spans(month, 0, 0, 2 * hour) == [hour, 2 * hour], "a monthly job hangs"
    assert late_spans(1, 0, 0, *[3] * 20) == [11], "each job takes longer than a period"
    assert len(late_spans(1, 0, 0, *[3, 0.5] * 20)) == 1, "quick jobs among slow ones do not end the report"
    assert late_spans(day, 0, 2 * day) == [day], "a queue that does not drain"


def test_a_job_that_takes_longer_than_its_interval_is_a_lag(weir_cluster, postgres, monkeypatch):
    monkeypatch.setattr(lateness, "MIN_PATIENCE", 1.0)
    fixed, since = threading.Event(), datetime.now(timezone.utc) - HOUR

    def handle(shard):
        postgres.db.every(shard, "invoices", lambda *_: fixed.wait(0.25), interval=SECOND / 5, since=since)

    def status():
        return weir_cluster.command("group", "shards", postgres.group)["shards"][0]

    weir_cluster.start(handle, postgres.group, count=1)
    weir_cluster.owner(postgres.group, "0")
    late = eventually(lambda: (shard := status()).get("reason") == "SHARD_LAGGING" and shard)
    assert 'the schedule "invoices"' in late["detail"] and late["lag_ms"] >= 3_590_000
    fixed.set()
    assert "lag_ms" not in eventually(lambda: not (shard := status()).get("reason") and shard)


@pytest.mark.parametrize("rule, interval", [("MIN_PATIENCE", SECOND / 10), ("LONGEST_JOB", DAY)])
def test_a_job_that_keeps_failing_slowly_beside_a_poll_is_a_lag(postgres, monkeypatch, rule, interval):
    monkeypatch.setattr(lateness, rule, 0.5)
    shard, lags = FakeShard("acme", postgres.group, time=LONG_AGO + DAY), []

    def job(*_):
        time.sleep(0.1)
        lags.append(ownership_of(shard).reported_lag_ms())
        raise TimeoutError

    for _ in range(6):
        with pytest.raises(TimeoutError):
            postgres.db.every(shard, "c", job, interval=interval, since=LONG_AGO)
        postgres.db.run(shard, lambda tx: None)  # it stands for the poll
    assert lags[-1] is not None


def test_a_job_that_hangs_is_reported_long_before_its_schedule_is_late(postgres, monkeypatch):
    monkeypatch.setattr(fenced, "BLOCK_STALL", 0.0)
    shard, stalls = FakeShard("acme", postgres.group, time=LONG_AGO + DAY), []

    def job(*_):
        stalls.append(ownership_of(shard).stall())

    with shard.running(lambda _: postgres.db.every(shard, "c", job, interval=DAY, since=LONG_AGO)):
        shard.await_schedule("c")
    assert [stall and stall.reason for stall in stalls] == ["SHARD_DATABASE_WAIT"]


def test_reports_call_a_loop_by_its_name(postgres):
    def stopped_early(shard):
        with pytest.raises(weir.WeirError):
            postgres.db.every(shard, "invoices", print, since=LONG_AGO)

    async def in_task(shard):
        async with database("asyncpg", postgres.address) as db:
            with pytest.raises(weir.WeirError):
                await db.every(shard, "invoices", asyncio.sleep, since=LONG_AGO)

    first, second, third = (FakeShard(name) for name in "abc")
    with pytest.raises(RuntimeError, match='loop "invoices" has returned'):
        weir.sql.together(first, lambda: stopped_early(first))
    with pytest.raises(RuntimeError, match='loop "billing" has returned'):
        weir.sql.together(second, billing=lambda: stopped_early(second))
    with pytest.raises(RuntimeError, match='loop "invoices" has returned'):
        asyncio.run(weir.sql.together_async(third, lambda: in_task(third)))
