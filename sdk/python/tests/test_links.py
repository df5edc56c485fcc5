import contextlib

import pytest
from link import Link

from weir import _api, _session
from weir._api import Servers
from weir.testing import Cluster, _dev_server, eventually


@pytest.fixture
def link_to(monkeypatch):
    links = {}
    connect = Servers.connect
    monkeypatch.setattr(Servers, "connect", lambda self, to: connect(self, links[to].address if to in links else to))
    yield lambda server: links.setdefault(server, Link(server))
    for link in links.values():
        link.open.set()
        link.listener.close()


def idle(shard):
    shard.stopping.wait()


def test_a_handshake_outlasts_its_attempt_and_serves_all_calls(link_to, weir_cluster, monkeypatch):
    monkeypatch.setattr(_api, "ATTEMPT_SECONDS", 0.5)
    link = link_to(weir_cluster.servers[0])
    link.delay = 1.0
    worker = weir_cluster.start(idle, "g", count=1)
    eventually(lambda: worker.shards)
    assert link.connections == 1


def test_a_worker_is_relayed_while_its_link_to_the_leader_is_silent(link_to, tmp_path, monkeypatch):
    monkeypatch.setattr(_session, "RETURN_EVERY", 0.2)
    with _dev_server(tmp_path, servers=3) as servers, contextlib.closing(Cluster(servers)) as cluster:
        leader = cluster.command("cluster", "status")["leader_address"]
        link = link_to(leader)
        worker = cluster.start(idle, "g", count=1)
        [shard] = eventually(lambda: worker.shards)

        def renewed_at():
            session = worker._incarnation._session
            return session.address if session and session.renewed else None

        link.open.clear()
        eventually(lambda: renewed_at() not in (None, leader))
        link.open.set()
        eventually(lambda: renewed_at() == cluster.command("cluster", "status")["leader_address"])
        assert shard.owned()
