from weir._pace import Pace


def test_a_worker_of_a_small_fleet_reconnects_at_once():
    pace = Pace(0.25, 10)
    assert pace.follow(0.7) == 0.7
    assert (pace.next(), pace.patience(False), pace.reconnect_in(True, 0.5)) == (1, 0, 0)


def test_a_short_lease_keeps_its_period():
    pace = Pace(0.25, 5)
    assert (pace.follow(3), pace.patience(True)) == (0.5, 0)


def test_a_large_fleet_spreads_out_and_slows_down_after_a_lapse():
    pace = Pace(0.25, 12)
    assert (pace.follow(20), pace.next()) == (4, 4)
    assert (pace.patience(True), pace.patience(False)) == (2, 6)
    delays = [pace.reconnect_in(True, 3) for _ in range(1000)]
    assert 3 <= min(delays) < 3.2 and 3.8 < max(delays) <= 4
    assert (pace.follow(0), pace.patience(True)) == (1, 0)


def test_only_a_large_fleet_backs_off_its_registrations():
    previous, pace = Pace(0.25, 12), Pace(0.25, 12)
    assert pace.register_in(5) == 0
    previous.follow(20)
    pace.inherit(previous)
    for failures, longest in {1: 6, 2: 12, 3: 24, 4: 36, 1000: 36}.items():
        delays = [pace.register_in(failures) for _ in range(1000)]
        assert longest / 2 <= min(delays) and 0.9 * longest < max(delays) <= longest
