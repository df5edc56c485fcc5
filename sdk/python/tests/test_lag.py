"""The conformance test has the rules of the lag. These are the parts that only Python has."""

import threading
from datetime import timedelta
from decimal import Decimal

import pytest

import weir
from weir.testing import eventually


def idle(shard):
    shard.stopping.wait()


def start(cluster, **options):
    worker = cluster.start(idle, "g", **options)
    eventually(lambda: worker.shards)


def column(cluster, name):
    return [shard.get(name) for shard in cluster.command("group", "shards", "g")["shards"]]


def test_results_may_have_the_types_that_drivers_return(weir_cluster):
    lags = {0: Decimal("1.5"), "1": timedelta(minutes=2), 2: None, 3: -1, "of another worker": 500}
    start(weir_cluster, count=5, lag=weir.Lag(lambda shards: lags, limit=60))
    eventually(lambda: column(weir_cluster, "lag_ms") == [1500, 120_000, 0, 0, 0])
    assert column(weir_cluster, "reason") == ["", "SHARD_LAGGING", "", "", ""]
    group = weir_cluster.command("group", "get", "g")
    assert group["lag"] == {"lag_ms": 120_000, "shard": "1", "limit_ms": 60_000}
    assert group["watched_by"] == ["lease", "lag"] and "unwatched" not in group


@pytest.mark.parametrize("result, problem", [
    (None, "must return a dict"), ([("0", 5)], "must return a dict"), ({0.0: 5}, "name or number"),
    ({"0": float("nan")}, "not a number"), ({"0": "soon"}, "could not convert"),
])
def test_a_result_that_is_not_understood_is_no_lag_of_zero(weir_cluster, result, problem):
    start(weir_cluster, count=1, lag=weir.Lag(lambda shards: result, limit=0.2))
    eventually(lambda: column(weir_cluster, "reason") == ["SHARD_LAG_UNKNOWN"])
    assert problem in column(weir_cluster, "detail")[0]


def test_a_function_that_hangs_gets_only_so_many_threads(weir_cluster):
    calls, release = [], threading.Event()

    def measure(shards):
        calls.append(shards)
        release.wait()
        return {}

    start(weir_cluster, count=1, lag=weir.Lag(measure, limit=0.05))
    eventually(lambda: "8 calls have not returned" in column(weir_cluster, "detail")[0])
    assert len(calls) == 8
    release.set()
    eventually(lambda: column(weir_cluster, "lag_ms") == [0])


def test_an_infinite_deadline_watches_nothing(weir_cluster):
    start(weir_cluster, count=1, progress_deadline=float("inf"))
    group = eventually(lambda: (group := weir_cluster.command("group", "get", "g"))["running"] and group)
    assert group["watched_by"] == ["lease"] and "Nothing would notice" in group["unwatched"]


@pytest.mark.parametrize("options", [{"limit": 0}, {"limit": float("inf")}, {"limit": 1, "interval": 2}])
def test_invalid_limits_are_rejected(options):
    with pytest.raises(ValueError, match="lag"):
        weir.Lag(dict, **options)


def test_lags_that_do_not_fit_into_a_heartbeat_follow_its_ack(weir_cluster, monkeypatch):
    monkeypatch.setattr("weir._placements.MAX_PROGRESS_ENTRIES", 1)
    start(weir_cluster, count=40, lag=weir.Lag(lambda shards: {}, limit=60))
    eventually(lambda: column(weir_cluster, "lag_ms") == [0] * 40, 25)  # periodic heartbeats would take 40 s
