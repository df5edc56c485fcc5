"""Without a progress deadline, health warns of a handler that hangs, but not of one that is idle or busy."""

import asyncio
import math
import threading
from dataclasses import replace

import pytest
from sql_fixtures import health_of, made_up_shard

import weir.sql
from weir import _shard, _silence
from weir._shard import ownership_of
from weir._sql.waits import THREADS
from weir.testing import eventually


def test_the_leader_learns_of_a_blocked_thread_unless_it_has_a_deadline(weir_cluster, monkeypatch):
    def handle(shard):
        response.wait(30)
        shard.stopping.wait()

    async def idle(shard):
        await asyncio.Future()

    def is_reported(group):
        return "may hang" in str(weir_cluster.command("group", "get", group))

    monkeypatch.setattr(_silence, "MAX_SILENCE", 0)
    response = threading.Event()
    for group, function, deadline in [("task", idle, None), ("unlimited", handle, math.inf), ("g", handle, None)]:
        weir_cluster.start(function, group, count=1, stop_grace=2, progress_deadline=deadline)
        weir_cluster.owner(group, "0")
    eventually(lambda: is_reported("g"))
    assert not is_reported("unlimited")
    assert not is_reported("task")
    response.set()
    eventually(lambda: not is_reported("g"))


def test_an_infinite_deadline_asks_for_no_progress_after_a_failure(weir_cluster):
    def handle(shard):
        shards.append(shard)
        if len(shards) > 1:
            shard.stopping.wait()

    shards = []
    weir_cluster.start(handle, "g", count=1, progress_deadline=math.inf)
    eventually(lambda: len(shards) > 1)
    assert health_of(shards[1]) == "ok"


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
@pytest.mark.parametrize("deadline, commits", [(60, 3), (10, 2), (None, 1), (3600, 1)])
def test_the_first_commits_of_a_retry_do_not_show_that_it_works(store, monkeypatch, deadline, commits):
    shard, began = store.shard(1), _shard.now()
    ownership = ownership_of(shard)
    ownership.tenure = replace(ownership.tenure, progress_deadline=deadline)
    ownership.set_stall(_shard.RETRYING, "HANDLER_RETRYING", "", began)
    for commit in range(commits):
        assert (health_of(shard), ownership.has_worked) == ("stalled", False)
        monkeypatch.setattr(_shard, "now", lambda: began + 2.75 * commit)
        store.db.run(shard, lambda _: None)
    assert (health_of(shard), ownership.has_worked) == ("ok", True)


@pytest.mark.parametrize("activity, stop_grace, health", [
    (repr, 10, "warning"), (repr, 100, "ok"), (weir.Shard.check, 10, "ok"), (weir.Shard.progress, 10, "ok"),
    (lambda shard: shard.stopping.is_set(), 10, "ok"), (lambda shard: shard.stopping.wait(0), 10, "ok"),
    (lambda shard: setattr(ownership_of(shard), "is_ready", False), 10, "ok"),
])
def test_the_signs_of_life_of_a_thread(monkeypatch, activity, stop_grace, health):
    shard = made_up_shard("g", 1)
    shard.ready()
    silence, end = _silence.ThreadSilence(shard, stop_grace), _silence.now()
    for seconds_ago in (61, 2, 0):
        assert health_of(shard) == "ok"
        monkeypatch.setattr(_silence, "now", lambda: end - seconds_ago)
        activity(shard)
        silence.review()
    assert health_of(shard) == health


@pytest.mark.parametrize("wait", [lambda shard: shard.stopping.wait(), lambda shard: THREADS.pause(shard, 60)])
def test_a_thread_may_wait_for_its_stop(monkeypatch, wait):
    monkeypatch.setattr(_silence, "MAX_SILENCE", 0)
    shard = made_up_shard("g", 1)
    shard.ready()
    silence = _silence.ThreadSilence(shard, stop_grace=0)
    threading.Thread(target=wait, args=[shard], daemon=True).start()
    eventually(lambda: shard.stopping.is_awaited)
    silence.review()
    silence.review()
    shard.stopping.set()
    assert health_of(shard) == "ok"
