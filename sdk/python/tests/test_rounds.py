"""What a round of the worker's loop visits. The time between two sweeps passes only when a test says so."""

import threading
from collections import Counter

import pytest

import weir
from weir import _placements
from weir._barriers import Barriers
from weir._calls import Caller
from weir._lease import Period, now
from weir._ownership import Tenure
from weir._runner import Handlers, Runner
from weir._shard import ownership_of
from weir.v1 import session_pb2 as pb

SHARDS = 20
ALL = {str(n) for n in range(1, SHARDS + 1)}


class Loop:
    """Stands in for the worker's loop and the leader, with shards whose handlers wait for their stop."""

    def __init__(self, monkeypatch):
        self.time = 1.0
        self.period = valid_period()
        self.woken = threading.Event()
        self._visits = Counter()

        def counted(runner, advance=Runner.advance):
            self._visits[runner.shard.name] += 1
            return advance(runner)

        monkeypatch.setattr(Runner, "advance", counted)
        monkeypatch.setattr(_placements, "now", lambda: self.time)
        wake = self.woken.set
        handlers = Handlers(weir.Config("g"), lambda shard: shard.stopping.wait(), Caller(None, wake), print)
        self.placements = _placements.Placements(handlers, Tenure("c", "g/w", 10, 0, None, wake), Barriers(True, wake))
        self.order(pb.ORDER_KIND_START, *range(1, SHARDS + 1))
        self.round()
        self.round()
        self.shards = {shard.name: shard for shard in self.placements.shards()}

    def order(self, kind, *numbers):
        orders = [pb.Order(kind=kind, dispatcher=n, epoch=1, work=pb.Work(group="g", shard=str(n))) for n in numbers]
        self.placements.on_orders(pb.Orders(orders=orders))

    def round(self):
        """Returns the shards that it has visited."""
        self._visits.clear()
        self.placements.advance(self.period)
        for report in self.placements.due_reports():
            pair = pb.Pair(dispatcher=report.placement.dispatcher, epoch=1)
            self.placements.on_report_ack(pb.ReportAck(pairs=[pb.ReportedPair(pair=pair, what=report.what)]))
        return set(self._visits)


def valid_period():
    period = Period()
    period.deadline = now() + 3600
    return period


@pytest.fixture
def loop(monkeypatch):
    loop = Loop(monkeypatch)
    yield loop
    loop.placements.stop_all("")


def test_running_handlers_are_visited_only_by_sweeps(loop):
    assert loop.round() == set()
    ownership_of(loop.shards["3"]).set_stall("test", "HANDLER_STUCK", "", now())
    loop.time += _placements.MAX_SWEEP_REST
    assert loop.round() == ALL
    assert loop.placements.have_urgent_news()
    assert loop.round() == set()


@pytest.mark.parametrize("report", [weir.Shard.progress, weir.Shard.ready])
def test_the_leader_hears_early_that_a_handler_works_and_that_none_is_left(loop, report):
    def early_heartbeat():
        loop.time += _placements.MAX_SWEEP_REST
        loop.round()
        is_urgent, heartbeat = loop.placements.have_urgent_news(), pb.Heartbeat()
        loop.placements.describe(heartbeat)
        return heartbeat if is_urgent else None

    assert early_heartbeat() is None
    report(loop.shards["3"])
    assert early_heartbeat().works
    assert early_heartbeat() is None

    loop.order(pb.ORDER_KIND_STOP, *range(1, SHARDS + 1))
    while loop.placements.pairs().pairs:
        loop.round()
        loop.woken.wait(0.01)
    last = early_heartbeat()
    assert (last.dispatchers, last.works) == (0, False)
    assert early_heartbeat() is None


def test_a_stopping_shard_is_followed_until_it_has_ended(loop):
    loop.order(pb.ORDER_KIND_STOP, 3)
    while len(loop.placements.pairs().pairs) == SHARDS:
        assert loop.round() == {"3"}
        loop.woken.wait(0.01)
    assert loop.round() == set()


def test_a_lost_shard_is_stopped_by_the_next_round(loop):
    ownership_of(loop.shards["3"]).give_up("FENCED", "a later owner has claimed it")
    assert loop.round() == {"3"}
    assert loop.shards["3"].stopping.is_set()


def test_the_permission_for_an_action_reaches_its_shard_in_the_next_round(loop):
    order = pb.BarrierOrder(action=pb.BARRIER_ACTION_WRITE, pairs=[pb.Pair(dispatcher=3, epoch=1)])
    loop.placements.on_orders(pb.Orders(barriers=[order]))
    assert loop.round() == {"3"}


@pytest.mark.parametrize("renewed", [False, True])
def test_a_lapse_stops_all_shards_in_the_next_round(loop, renewed):
    loop.period.deadline = now()
    if renewed:
        loop.period = valid_period()
    loop.round()
    assert all(shard.stopping.is_set() for shard in loop.shards.values())


def test_a_shutdown_follows_all_shards(loop):
    loop.placements.stop_all("")
    assert loop.round() == ALL
