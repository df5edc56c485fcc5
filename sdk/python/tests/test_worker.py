import asyncio
import threading
import time
import urllib.error
import urllib.request

import pytest

import weir
from weir._calls import Call
from weir._incarnation import Incarnation
from weir.testing import eventually


def idle(shard):
    shard.stopping.wait()


def first_shard(cluster):
    return cluster.command("group", "shards", "g")["shards"][0]


def test_a_successor_starts_only_after_the_handler_has_returned(weir_cluster):
    events, shards = [], []

    def handle(shard):
        shards.append(shard)
        events.append("start")
        shard.stopping.wait()
        time.sleep(0.3)
        shard.check()  # a planned stop leaves the ownership intact
        events.append("return")

    a = weir_cluster.start(handle, "g", count=1)
    eventually(lambda: shards)
    weir_cluster.move("0", weir_cluster.start(handle, "g", count=1))
    eventually(lambda: len(events) == 3)
    assert events == ["start", "return", "start"]
    assert shards[1].token > shards[0].token
    assert a.ready and not a.shards
    with pytest.raises(weir.NotOwner, match="HANDLER_RETURNED"):
        shards[0].check()


def test_max_write_delays_the_successor(weir_cluster):
    times = []

    def handle(shard):
        times.append(time.monotonic())
        shard.stopping.wait()
        times.append(time.monotonic())

    a = weir_cluster.start(handle, "g", count=1, max_write=0.5)
    eventually(lambda: a.shards)
    b = weir_cluster.start(handle, "g", count=1)
    eventually(lambda: b.ready)
    a.stop()
    eventually(lambda: len(times) == 3)
    assert times[2] - times[1] >= 0.5


@pytest.mark.parametrize("failure", [ValueError("bad \ud800 row"), SystemExit(3), None])
def test_a_failure_restarts_only_its_shard(weir_cluster, failure):
    starts = []

    def handle(shard):
        starts.append(shard.name)
        if shard.name == "0" and starts.count("0") == 1:
            if failure:
                raise failure
            return
        shard.stopping.wait()

    worker = weir_cluster.start(handle, "g", count=2)
    eventually(lambda: sorted(starts) == ["0", "0", "1"])
    reason = "HANDLER_FAILED" if failure else "HANDLER_RETURNED"
    assert worker.metrics()["weir_worker_handler_failures_total", reason] == 1


def test_fatal_parks_the_shard(weir_cluster):
    def handle(shard):
        raise weir.Fatal("bad data")

    worker = weir_cluster.start(handle, "g", count=1)
    eventually(lambda: worker.ready and first_shard(weir_cluster).get("parked"))
    assert "bad data" in first_shard(weir_cluster)["detail"]


@pytest.mark.skipif(not hasattr(asyncio, "TaskGroup"), reason="Python has no task groups")
def test_fatal_in_a_task_group_parks_the_shard(weir_cluster):
    async def fail(error):
        raise error

    async def handle(shard):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail(ValueError()))
            tasks.create_task(fail(weir.Fatal("bad data")))

    worker = weir_cluster.start(handle, "g", count=1)
    eventually(lambda: worker.ready and first_shard(weir_cluster).get("parked"))
    assert "bad data" in first_shard(weir_cluster)["detail"]


def test_a_stuck_handler_is_stopped_and_its_successor_doubted(weir_cluster, monkeypatch):
    shards, stalls = [], []

    def recorded(self, heartbeat=Incarnation._heartbeat):
        sent = heartbeat(self)
        stalls.extend(entry.stall_reason for entry in sent.progress)
        return sent

    def with_rare_heartbeats(self, *arguments, initialize=Incarnation.__init__):
        initialize(self, *arguments)
        self._period = 14

    monkeypatch.setattr(Incarnation, "__init__", with_rare_heartbeats)
    monkeypatch.setattr(Incarnation, "_heartbeat", recorded)

    def handle(shard):
        shards.append(shard)
        shard.stopping.wait()

    worker = weir_cluster.start(handle, "g", count=1, progress_deadline=2, lease=30)
    eventually(lambda: len(shards) >= 2 and worker.metrics()["weir_worker_stalled_shards", ""])
    assert worker.metrics()["weir_worker_handler_failures_total", "HANDLER_STUCK"] >= 1
    eventually(lambda: "HANDLER_RETRYING" in stalls, timeout=8)
    eventually(lambda: (s := first_shard(weir_cluster))["phase"] == "running" and not s.get("working"))


def test_the_leader_learns_of_progress_without_load(weir_cluster):
    def reported():
        return weir_cluster.command("dispatcher", "get", "g/0").get("progress")

    worker = weir_cluster.start(idle, "g", count=1, lease=4)
    shard, = eventually(lambda: worker.shards)
    assert not eventually(reported).get("idle")
    shard.progress()
    eventually(lambda: reported().get("idle"))


def test_a_shutdown_waits_for_the_warm_up_of_the_successor(weir_cluster):
    warming, finish, started = threading.Event(), threading.Event(), []

    def slowly(assignment):
        warming.set()
        finish.wait()
        return "b"

    def handle(shard):
        started.append(shard.warmed)
        shard.stopping.wait()

    a = weir_cluster.start(handle, "g", count=1, warm_up=lambda assignment: "a")
    eventually(lambda: started)
    b = weir_cluster.start(handle, "g", count=1, warm_up=slowly)
    eventually(lambda: b.ready)
    a.stop()
    assert warming.wait(30)
    time.sleep(0.3)
    assert not a.shards[0].stopping.is_set()
    finish.set()
    a.ended.result(10)
    eventually(lambda: started == ["a", "b"])


def test_a_failed_warm_up_is_reported_and_keeps_the_old_shard(weir_cluster):
    repaired = threading.Event()

    def load(assignment):
        if assignment.count > 1 and not repaired.is_set():
            raise RuntimeError("too many rows")

    worker = weir_cluster.start(idle, "g", count=1, resizable=True, warm_up=load)
    eventually(lambda: worker.shards)
    old = worker.shards[0]
    weir_cluster.command("group", "resize", "g", "--shards", "2")
    eventually(lambda: "too many rows" in str(weir_cluster.command("group", "get", "g")))
    assert not old.stopping.is_set()
    repaired.set()
    weir_cluster.command("group", "resume", "g")
    eventually(lambda: len(worker.shards) == 2)


def test_readiness_restarts_the_progress_deadline(weir_cluster):
    lasted = []

    def handle(shard):
        shard.stopping.wait()
        lasted.append(time.monotonic() - shard.warmed)

    def load(assignment):
        time.sleep(0.5)
        return time.monotonic()

    weir_cluster.start(handle, "g", count=1, warm_up=load, progress_deadline=1)
    eventually(lambda: lasted)
    assert lasted[0] > 0.9


def test_routers_follow_readiness_and_resizing(weir_cluster):
    worker = weir_cluster.start(idle, "g", count=1, resizable=True, reports_ready=True, address="here:1")
    eventually(lambda: worker.shards)
    with weir.Router(weir_cluster.config("g")) as router:
        with pytest.raises(TimeoutError):
            router.owner("key", timeout=0.5)
        worker.shards[0].ready()
        before = router.owner("key")
        assert (before.address, before.count) == ("here:1", 1)

        weir_cluster.command("group", "resize", "g", "--shards", "2")
        eventually(lambda: len(worker.shards) == 2)
        for shard in worker.shards:
            assert shard.predecessors == [weir.Keys(0, 1)]
            shard.ready()
        after = router.owner("key", after=before.token)
        assert [s.token for s in worker.shards if "key" in s.keys] == [after.token]


def test_permanent_errors_are_raised(weir_cluster):
    weir_cluster.command("group", "create", "g", "--shards", "2")
    with pytest.raises(weir.CountMismatch):
        weir_cluster.start(idle, "g", count=3).ended.result(30)
    with weir.Router(weir_cluster.config("missing")) as router, pytest.raises(weir.WeirError) as caught:
        router.owner("key")
    assert caught.value.reason == "UNKNOWN_GROUP"


def test_probes(weir_cluster):
    server = weir.serve_probes(0, "127.0.0.1")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def get(path):
        return opener.open(f"http://127.0.0.1:{server.server_port}{path}").read().decode()

    with pytest.raises(urllib.error.HTTPError, match="503"):
        get("/readyz")
    worker = weir_cluster.start(idle, "g", count=2, name='a"b')
    eventually(lambda: len(worker.shards) == 2)
    worker.shards[0].load += 7
    eventually(lambda: 'weir_worker_load_total{group="g",node="g/a\\"b"} 7\n' in get("/metrics"))
    assert get("/readyz") == get("/healthz") == "ok\n"
    server.shutdown()


def test_cancelling_serve_waits_for_the_cleanup_of_its_tasks(weir_cluster):
    events = []

    async def warm_up(assignment):
        return "warm"

    async def handle(shard):
        events.append(shard.warmed)
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.2)
            events.append(shard.owned())

    async def main():
        task = asyncio.create_task(weir.serve(weir_cluster.config("g", count=1, warm_up=warm_up), handle))
        await asyncio.to_thread(eventually, lambda: events)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert events == ["warm", True]

    asyncio.run(main())
    assert not first_shard(weir_cluster).get("node")


def test_a_blocked_event_loop_keeps_the_lease_and_is_reported(weir_cluster):
    async def handle(shard):
        await asyncio.Event().wait()

    async def main():
        worker = weir_cluster.start(handle, "g", count=1, lease=2)
        await asyncio.to_thread(eventually, lambda: worker.shards and first_shard(weir_cluster).get("working"))
        shard, = worker.shards
        eventually(lambda: not first_shard(weir_cluster).get("working"))  # blocks the loop for longer than the lease
        shard.check()
        await asyncio.to_thread(eventually, lambda: first_shard(weir_cluster).get("working"))
        worker.stop()
        await asyncio.wrap_future(worker.ended)

    asyncio.run(main())


def test_slow_starts_do_not_hold_up_the_lease(weir_cluster, monkeypatch):
    def slowly(self, function, run_in_thread=Call.run_in_thread):
        time.sleep(0.1)
        run_in_thread(self, function)

    monkeypatch.setattr(Call, "run_in_thread", slowly)
    worker = weir_cluster.start(idle, "g", count=30, lease=2)
    eventually(lambda: len(worker.shards) == 30 and all(shard.owned() for shard in worker.shards), timeout=15)
    assert worker.metrics()["weir_worker_lease_lapses_total", ""] == 0
