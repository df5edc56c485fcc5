"""Checkpoints with a real server."""

import asyncio
import itertools
import threading

import pytest

import weir
from weir.testing import eventually


class Counters:
    def __init__(self):
        self.counts = {}

    def step(self, shard):
        self.counts[shard.name] = self.counts.get(shard.name, 0) + 1

    def in_thread(self, shard):
        while not shard.stopping.is_set():
            self.step(shard)
            if name := shard.wait_for_barrier(0.01):
                shard.arrive(name, lambda: str(self.counts[shard.name]).zfill(4096))

    async def in_task(self, shard):
        while True:
            self.step(shard)
            if name := await shard.wait_for_barrier_async(0.01):
                await shard.arrive_async(name, lambda: str(self.counts[shard.name]).zfill(4096))

    def require_working(self):
        before = dict(self.counts)
        eventually(lambda: all(self.counts.get(name, 0) > before.get(name, 0) + 5 for name in "01"))


@pytest.mark.parametrize("kind", ["in_thread", "in_task"])
def test_shards_work_while_the_action_fails_and_hangs(weir_cluster, kind):
    counters, attempts, store_is_up, done = Counters(), [], threading.Event(), []

    def in_thread(shard, barrier):
        attempts.append(barrier)
        if len(attempts) == 1:
            raise ConnectionError("the store is down")
        assert store_is_up.wait(60)
        done.append(barrier)

    async def in_task(shard, barrier):
        await asyncio.to_thread(in_thread, shard, barrier)

    weir_cluster.start(getattr(counters, kind), "g", count=2, on_checkpoint=locals()[kind], checkpoint_every=1)
    eventually(lambda: len(attempts) == 2)
    counters.require_working()
    assert len(attempts) == 2 and not done
    store_is_up.set()
    eventually(lambda: len(done) >= 3)
    for earlier, later in itertools.pairwise(done[:3]):
        assert earlier.name < later.name and earlier.token < later.token
        assert all(int(a.value) <= int(b.value) for a, b in zip(earlier.arrivals, later.arrivals, strict=True))


def test_each_kind_runs_only_its_own_action(weir_cluster):
    seen = []
    worker = weir_cluster.start(
        Counters().in_thread, "g", count=2, on_barrier=lambda _, b: seen.append(("barrier", b.name)),
        on_checkpoint=lambda _, b: seen.append(("checkpoint", b.name)),
    )
    eventually(lambda: worker.shards)
    with weir.Client(weir_cluster.config("g")) as client:
        assert len(client.request_checkpoint("one", timeout=30).arrivals) == 2
        client.request_barrier("two", timeout=30)
        with pytest.raises(weir.WeirError, match="same name"):
            client.request_barrier("one", timeout=30)
    assert seen == [("checkpoint", "one"), ("barrier", "two")]


def test_a_canceled_action_that_hangs_does_not_hold_the_next(weir_cluster):
    hanging, released = threading.Event(), threading.Event()

    def act(shard, barrier):
        if barrier.name == "hangs":
            hanging.set()
            released.wait(60)

    worker = weir_cluster.start(Counters().in_thread, "g", count=1, on_checkpoint=act)
    eventually(lambda: worker.shards)
    with weir.Client(weir_cluster.config("g")) as client:
        with pytest.raises((TimeoutError, weir.WeirError)):
            client.request_checkpoint("hangs", timeout=2)
        assert hanging.wait(30)
        client.cancel_barrier("hangs", force=True)
        assert client.request_checkpoint("next", timeout=30).name == "next"
    released.set()


def test_a_checkpoint_with_the_name_of_a_marker_lets_no_shard_pass_it(weir_cluster):
    passed, second_is_there = [], threading.Event()

    def handler(shard):
        shard.arrive(shard.wait_for_barrier())
        if shard.name == "1":
            assert second_is_there.wait(60)
        shard.arrive("v2")
        passed.append(second_is_there.is_set())
        shard.stopping.wait()

    worker = weir_cluster.start(handler, "g", count=2)
    eventually(lambda: len(worker.shards) == 2)
    with weir.Client(weir_cluster.config("g")) as client:
        client.request_checkpoint("v2", timeout=30)
    second_is_there.set()
    eventually(lambda: len(passed) == 2)
    assert passed == [True, True]
