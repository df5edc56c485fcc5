"""Failsafe mode, with a real server. test_permit.py has the rules that take too long in real time."""

import asyncio
import threading
import time

import pytest

import weir
from weir import _failsafe, _session
from weir._calls import Caller
from weir.testing import eventually

LEASE = 1.0


class Group:
    """A group of one shard, with idle handlers and a store in memory."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.token = 0
        self.confirmations = 0
        self.shards = []
        self.fault = None
        self.released = threading.Event()

    def claim(self, shard):
        self.token = max(self.token, shard.token)

    def confirm(self, shard):
        self.confirmations += 1
        return self.fault() if self.fault else self.token == shard.token

    def handle(self, shard):
        self.shards.append(shard)
        shard.stopping.wait()

    def join(self, lease=LEASE, **changes):
        failsafe = weir.Failsafe(**{"limit": 600, "claim": self.claim, "confirm": self.confirm, **changes})
        worker = self.cluster.start(self.handle, "g", count=1, lease=lease, failsafe=failsafe)
        eventually(lambda: worker.ready and self.shards)
        return worker

    def await_loss(self, cause):
        assert self.shards[0].stopping.wait(10)
        with pytest.raises(weir.NotOwner, match=cause):
            self.shards[0].check_confirmed()


@pytest.fixture
def group(weir_cluster):
    group = Group(weir_cluster)
    yield group
    group.released.set()


def metric(worker, name):
    return worker.metrics()[f"weir_worker_{name}", ""]


def test_an_outage_restarts_nothing(group, weir_cluster, caplog):
    worker = group.join()
    group.join()
    [shard] = group.shards
    with weir.Router(weir_cluster.config("g")) as router:
        router.owner("key")
        weir_cluster.begin_outage()
        assert not shard.stopping.wait(2 * LEASE)
        assert router.owner("key").token == shard.token
    with pytest.raises(weir.NoLease):
        shard.check()
    shard.check_confirmed()
    assert worker.ready and not shard.owned()
    assert (metric(worker, "failsafe"), metric(worker, "working_shards")) == (1, 1)

    weir_cluster.end_outage()
    assert not shard.stopping.wait(LEASE)
    eventually(shard.owned)
    assert (metric(worker, "failsafe"), group.shards) == (0, [shard])
    eventually(lambda: "entering failsafe mode" in caplog.text and "leaving failsafe mode" in caplog.text)


@pytest.mark.parametrize("fault", ["raises", "hangs", "returns nothing"])
def test_a_shard_stops_without_the_cluster_and_the_store(group, weir_cluster, fault, caplog):
    worker = group.join()
    group.fault = {"raises": lambda: 1 / 0, "hangs": group.released.wait, "returns nothing": lambda: None}[fault]
    eventually(lambda: "has not confirmed" in caplog.text)
    weir_cluster.begin_outage()
    group.await_loss("neither the cluster nor the store")
    assert not worker.ready


def test_a_cut_off_worker_learns_of_its_successor(group, weir_cluster):
    worker = group.join()
    group.join()
    weir_cluster.cut_lease(worker)
    group.await_loss("FENCED")
    assert not worker.ready
    weir_cluster.reconnect(worker)
    assert worker.ready


def test_an_idle_owner_notices_that_the_store_has_lost_its_claim(group):
    group.join(lease=30)  # a late renewal must not be the reason for a confirmation
    eventually(lambda: group.confirmations > 1, timeout=10)
    group.token = 1
    group.await_loss("FENCED")
    eventually(lambda: group.token > group.shards[0].token)


@pytest.mark.parametrize("fail, reason", [(lambda: 1 / 0, "HANDLER_FAILED"), (lambda: False, "FENCED")])
def test_a_handler_starts_only_after_its_claim(group, fail, reason):
    tokens = []

    def claim(shard):
        tokens.append(shard.token)
        time.sleep(0.1)
        return fail() if len(tokens) == 1 else group.claim(shard)

    worker = group.join(claim=claim)
    assert group.shards[0].token == group.token > tokens[0]
    assert worker.metrics()["weir_worker_handler_failures_total", reason] == 1


def test_a_blocked_claim_delays_neither_renewals_nor_a_shutdown(group, weir_cluster):
    failsafe = weir.Failsafe(600, lambda shard: shard.stopping.wait(), group.confirm)
    worker = weir_cluster.start(group.handle, "g", count=1, failsafe=failsafe, warm_up=lambda a: a.stopping.wait(),
                                warm_up_timeout=0.1, lease=2)
    eventually(lambda: worker.shards)
    acked = worker._incarnation.lease.newest_ack
    eventually(lambda: worker._incarnation.lease.newest_ack > acked)
    worker.stop()
    worker.ended.result(5)
    assert not group.shards


def test_a_task_that_hangs_is_cancelled_and_asked_again(group, weir_cluster):
    calls = []

    async def claim(shard):
        group.claim(shard)

    async def confirm(shard):
        calls.append(asyncio.current_task())
        await asyncio.sleep(600 if len(calls) == 1 else 0)
        return group.confirm(shard)

    async def main():
        weir_cluster.start(group.handle, "g", count=1, lease=LEASE, failsafe=weir.Failsafe(600, claim, confirm))
        await asyncio.to_thread(eventually, lambda: len(calls) > 1 and calls[0].done())
        await asyncio.to_thread(weir_cluster.begin_outage)
        group.shards[0].check_confirmed()
        assert not group.shards[0].stopping.is_set()

    asyncio.run(main())


def test_threads_that_hang_are_replaced_up_to_a_limit(group):
    calls = []
    group.join()

    def hang(shard):
        calls.append(shard)
        return group.released.wait()

    confirmer = _failsafe.Confirmer(hang, Caller(None, lambda: None), 0.02, lambda: group.shards)
    eventually(lambda: len(calls) >= _failsafe.MAX_HUNG_CALLS)
    time.sleep(0.1)
    confirmer.stop()
    assert len(calls) == _failsafe.MAX_HUNG_CALLS


def test_another_cluster_ends_the_work_only_at_the_limit(group, weir_cluster, monkeypatch):
    def reject(_):
        raise weir.WeirError("WRONG_CLUSTER", "all addresses lead to another cluster")

    worker = group.join(limit=1)
    with weir.Router(weir_cluster.config("g", failsafe=weir.Failsafe(600))) as router:
        owner = router.owner("key")
        monkeypatch.setattr(_session.Session, "_deliver", reject)
        monkeypatch.setattr(weir.Router, "_watch", reject)
        weir_cluster.begin_outage()
        assert worker.ready
        assert worker.ended.exception(10).reason == "WRONG_CLUSTER"
        assert router.owner("key") == owner


def test_a_worker_whose_last_shard_has_failed_is_not_ready(group, weir_cluster):
    group.handle = lambda shard: (group.shards.append(shard), group.released.wait())
    worker = group.join()
    weir_cluster.begin_outage()
    assert worker.ready
    group.released.set()
    eventually(lambda: not worker.ready)
    weir_cluster.end_outage()


def test_the_settings_are_validated():
    with pytest.raises(ValueError, match="claim and confirm"):
        weir.Worker(weir.Config("g", failsafe=weir.Failsafe(60)), print)
    for limit in (0, 0.5, 86_401, float("nan")):
        with pytest.raises(ValueError, match="failsafe limit"):
            weir.Failsafe(limit)
