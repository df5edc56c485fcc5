"""Barriers and the watermark with a real server. The conformance test has the rules of the protocol."""

import asyncio
import threading
import time

import pytest

import weir
from weir import _barriers
from weir.testing import eventually
from weir.v1 import session_pb2 as pb


def in_thread(shard):
    while name := shard.wait_for_barrier():
        shard.arrive(name, lambda: f"v{shard.name}")


async def in_task(shard):
    async def value():
        await asyncio.sleep(0)
        return f"v{shard.name}"

    while name := await shard.wait_for_barrier_async():
        await shard.arrive_async(name, value)


def idle(shard):
    shard.stopping.wait()


@pytest.fixture
def client(weir_cluster):
    with weir.Client(weir_cluster.config("g")) as client:
        yield client


def start(cluster, handler, count=2, **settings):
    worker = cluster.start(handler, "g", count=count, **settings)
    eventually(lambda: worker.shards)
    return worker


@pytest.mark.parametrize("handler", [in_thread, in_task])
def test_the_action_and_the_client_get_all_values(weir_cluster, client, handler):
    seen = []
    start(weir_cluster, handler, on_barrier=lambda shard, barrier: seen.append(barrier))
    for name in ("first", "second"):
        barrier = client.request_barrier(name, timeout=30)
        assert sorted(barrier.arrivals) == [("0", 2, "v0"), ("1", 2, "v1")]
        assert seen.pop() == barrier == client.wait_barrier(name) and not seen


def test_the_action_gets_a_token_a_sequence_and_the_watermark(weir_cluster, client):
    seen = []

    def handler(shard):
        shard.advance(7)
        in_thread(shard)

    def act(shard, barrier):
        seen.append(barrier)
        assert barrier._record.has_ended(barrier.token) and not barrier._record.has_ended(shard.token)
        if len(seen) == 1:
            raise ConnectionError("the store is down")

    start(weir_cluster, handler, on_barrier=act)
    client.wait_watermark(7, timeout=30)
    for name in ("first", "second"):
        client.request_barrier(name, timeout=30)
    assert [(b.sequence, b.watermark) for b in seen] == [(1, 7), (1, 7), (2, 7)]
    assert 0 < seen[0].token == seen[1].token < seen[2].token


def test_a_barrier_in_the_stream_completes_once(weir_cluster):
    passed = []

    def handler(shard):
        for _ in range(2):
            shard.arrive("day", lambda: shard.name)
        passed.append(shard.name)
        idle(shard)

    async def wait():
        async with weir.AsyncClient(weir_cluster.config("g")) as client:
            return await client.wait_barrier("day", timeout=30)

    start(weir_cluster, handler)
    assert sorted(arrival.value for arrival in asyncio.run(wait()).arrivals) == ["0", "1"]
    eventually(lambda: len(passed) == 2)


def test_a_missing_shard_is_named_and_a_cancellation_frees_the_others(weir_cluster, client):
    errors = []

    def handler(shard):
        try:
            idle(shard) if shard.name == "1" else in_thread(shard)
        except weir.BarrierCanceled as error:
            errors.append((error.reason, shard.owned()))
            idle(shard)

    start(weir_cluster, handler)
    with pytest.raises(TimeoutError, match="it waits for"):
        client.request_barrier("b", timeout=0.5)
    client.cancel_barrier("b")
    with pytest.raises(weir.BarrierCanceled):
        client.wait_barrier("b")
    assert eventually(lambda: errors) == [("BARRIER_CANCELED", True)]


def test_a_task_that_stops_waiting_loses_its_shard(weir_cluster):
    owned = []

    async def handler(shard):
        if shard.name == "0" and not owned:
            with pytest.raises(RuntimeError, match="arrive_async"):
                shard.arrive("b")
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(shard.arrive_async("b"), 2)
            owned.append(shard.owned())
        await asyncio.Event().wait()

    start(weir_cluster, handler)
    assert eventually(lambda: owned) == [False]


def test_an_action_that_returns_for_a_stop_is_run_again_by_a_held_shard(weir_cluster, client):
    log, acting = [], threading.Event()

    def handler(shard):
        log.append("handler")
        try:
            in_thread(shard)
        finally:
            time.sleep(0.5)  # a report of the action would precede the final report

    def interrupted(shard, barrier):
        acting.set()
        shard.stopping.wait()

    first = start(weir_cluster, handler, count=1, on_barrier=interrupted)
    with pytest.raises(TimeoutError):
        client.request_barrier("b", timeout=0)
    assert acting.wait(30)
    second = weir_cluster.start(handler, "g", on_barrier=lambda shard, barrier: log.append(barrier.arrivals))
    eventually(lambda: second.ready)
    first.stop()
    client.wait_barrier("b", timeout=30)
    eventually(lambda: len(log) == 3)
    assert log == ["handler", (("0", 1, "v0"),), "handler"]


def test_a_wait_at_a_barrier_is_not_a_lack_of_progress(weir_cluster, client):
    def handler(shard):
        while not shard.stopping.is_set():
            shard.progress()
            if name := shard.wait_for_barrier(0.05):
                shard.arrive(name)

    worker = start(weir_cluster, handler, progress_deadline=1, on_barrier=lambda shard, _: shard.stopping.wait(2))
    client.request_barrier("b", timeout=30)
    assert worker.metrics()["weir_worker_handler_starts_total", ""] == 2


def test_regular_barriers_do_not_hide_a_stuck_handler(weir_cluster, client):
    worker, names = start(weir_cluster, in_thread, count=1, progress_deadline=1), map(str, range(10_000))

    def has_restarted():
        client.request_barrier(next(names), timeout=30)
        return worker.metrics()["weir_worker_handler_starts_total", ""] > 1

    eventually(has_restarted)


def test_the_store_decides_whether_a_barrier_in_the_stream_has_completed(weir_cluster):
    store = []
    worker = start(weir_cluster, idle, count=1, on_barrier=lambda _, barrier: store.append(barrier.name),
                   barrier_committed=lambda _, name: name in store)
    for _ in range(2):
        store.clear()  # a failover
        for _ in range(2):
            worker.shards[0].arrive("v2")
            assert store == ["v2"]


def test_a_barrier_in_the_stream_is_refused_if_nothing_can_say_that_its_action_has_committed(weir_cluster):
    with pytest.raises(weir.WeirError, match="set Config.barrier_committed"):
        start(weir_cluster, idle, count=1, on_barrier=lambda *_: None).shards[0].arrive("v2")


def test_the_watermark_is_the_lowest_number(weir_cluster, client):
    worker = start(weir_cluster, idle, lease=2)
    eventually(lambda: len(worker.shards) == 2)
    first, second = worker.shards
    first.advance(2**62 + 1)
    with pytest.raises(TimeoutError, match="the watermark is 0"):
        client.wait_watermark(1, timeout=0.5)
    second.advance(7)
    assert client.wait_watermark(1, timeout=30) == 7 == client.watermark()
    second.advance(2**63 - 1)
    assert client.wait_watermark(8, timeout=30) == 2**62 + 1
    for number, error in ((2**63, ValueError), (1.5, TypeError)):
        with pytest.raises(error):
            first.advance(number)


def test_invalid_names_and_values_are_refused(weir_cluster):
    shard = start(weir_cluster, idle).shards[0]
    for name, value in (("", ""), (" b", ""), ("b\n", ""), ("é" * 65, ""), ("b", "é" * 2049), ("b", "\ud800")):
        with pytest.raises(ValueError):
            shard.arrive(name, lambda: value)
    with pytest.raises(TypeError, match="is a function"):
        shard.arrive("b", "17")
    assert shard.owned()


def test_arrivals_are_sent_together_in_reports_of_limited_size(monkeypatch):
    monkeypatch.setattr(_barriers, "now", lambda: 100.0)
    notice = pb.BarrierOrder(name="b", action=pb.BARRIER_ACTION_ARRIVE, key=pb.BarrierKey(changefeed_id=1))
    barriers, pairs = _barriers.Barriers(True, lambda: None), [(number, 1) for number in range(2500)]
    for pair in pairs:
        barriers.join(pair, notice, lambda: None)
    for pair in pairs:
        assert barriers.due() is None
        barriers.arrive(barriers.newest, pair, "")
    sizes = []
    while message := barriers.due():
        sizes.append(len(message.reports[0].pairs))
        barriers.on_answer(pb.BarrierAnswer(seq=message.seq, answers=[pb.REPORT_ANSWER_COUNTED] * sizes[-1]))
    assert sizes == [2000, 500]


def test_an_action_fails_while_the_store_does_not_show_its_commit(weir_cluster, client):
    attempts = []

    def handler(shard):
        shard.arrive("v2")
        shard.stopping.wait()

    start(weir_cluster, handler, on_barrier=lambda _, barrier: attempts.append(barrier),
          barrier_committed=lambda _, name: len(attempts) == 3)
    client.wait_barrier("v2", timeout=30)
    assert len(attempts) == 3


def test_a_late_shard_stops_nobody_and_the_barrier_completes_after_it(weir_cluster, client):
    results, other_has_continued = [], threading.Event()

    def handler(shard):
        if shard.name == "1":
            assert other_has_continued.wait(60)
        while name := shard.wait_for_barrier():
            try:
                shard.arrive(name)
                results.append(shard.name)
            except weir.BarrierCanceled:
                assert shard.wait_for_barrier(0.2) is None
                other_has_continued.set()

    start(weir_cluster, handler)
    assert len(client.request_barrier("b", timeout=30).arrivals) == 2
    eventually(lambda: sorted(results) == ["0", "1"])


def test_a_worker_without_the_action_cannot_pass_a_completed_barrier_in_the_stream(weir_cluster):
    store = []
    new = start(weir_cluster, idle, count=1, on_barrier=lambda _, barrier: store.append(barrier.name),
                barrier_committed=lambda _, name: name in store)
    new.shards[0].arrive("v2")
    new.stop()
    with pytest.raises(weir.NotOwner, match="this worker lacks the group's action"):
        start(weir_cluster, idle, count=1).shards[0].arrive("v2")
