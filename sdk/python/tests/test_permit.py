"""The times of failsafe mode, on a clock that the test sets."""

import pytest

import weir
from weir import _lease, _permit
from weir._ownership import Ownership, Tenure
from weir._shard import Shard
from weir.v1.session_pb2 import Ack, Work


class Owner:
    """Has a lease of 10 s, a limit of 60 s and a max_write of 1 s."""

    def __init__(self):
        self.time = 0
        self.lease = _lease.Lease(10, 60)
        ownership = Ownership(Tenure("c", "g/w", 10, 1, None, lambda: None), self.lease.period)
        self.permit = ownership.permit
        self.shard = Shard(Work(group="g", shard="a"), 1, ownership)

    def renew(self):
        assert self.lease.renew(Ack(seq=self.lease.next_heartbeat()))

    def run_until(self, time, renew=False):
        while self.time < time:
            self.time += 1
            self.permit.confirmed(self.time)
            if renew:
                self.renew()


@pytest.fixture
def owner(monkeypatch):
    owner = Owner()
    for module in (_lease, _permit):
        monkeypatch.setattr(module, "now", lambda: owner.time)
    owner.renew()
    owner.permit.claimed(0)
    return owner


def test_the_limit_counts_from_the_latest_lease_and_is_final(owner):
    owner.run_until(60)
    owner.renew()
    owner.shard.check()
    owner.run_until(129)
    owner.shard.check_confirmed()
    owner.run_until(130)
    for _ in range(2):
        with pytest.raises(weir.NotOwner, match="failsafe limit of 60 s"):
            owner.shard.check()
        owner.renew()


def test_check_needs_the_lease_for_the_whole_write(owner):
    owner.time = 8
    owner.shard.check()
    with pytest.raises(weir.NoLease):
        owner.shard.check(margin=1)
    owner.time = 9
    with pytest.raises(weir.NoLease):
        owner.shard.check()
    owner.shard.check_confirmed()


def test_a_confirmation_counts_from_its_beginning_and_revives_nothing(owner):
    owner.run_until(20)
    owner.time = 23
    owner.permit.confirmed(21)
    with pytest.raises(weir.NoLease):
        owner.shard.check_confirmed()
    owner.time = 31
    owner.permit.confirmed(30)
    with pytest.raises(weir.NotOwner, match="neither the cluster nor the store"):
        owner.shard.check_confirmed()


def test_the_end_of_the_incarnation_ends_the_permit(owner):
    owner.lease.revoke()
    with pytest.raises(weir.NotOwner, match="LEASE_LAPSED"):
        owner.shard.check_confirmed()


def test_the_store_is_asked_only_after_a_claim_and_before_a_lapse(owner):
    owner.run_until(36, renew=True)
    owner.time = 38
    assert owner.permit.due()
    owner.run_until(39, renew=True)
    owner.time = 43
    assert not owner.permit.due()
    owner.time = 44
    assert owner.permit.due()
