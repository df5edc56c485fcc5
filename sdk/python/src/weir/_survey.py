"""Looks for a second cluster, which a process whose first server works would otherwise never meet."""

import contextlib
import threading

from weir._api import Servers
from weir._cluster import Metadata, Sighting
from weir._config import Config
from weir._errors import WeirError
from weir._lease import now
from weir.v1.members_pb2 import ListMembersRequest, ListMembersResponse

PERIOD = 2.0
# A load balancer leads to the other cluster only now and then, so the search continues for a while after a sighting.
REVISIT_EVERY = 10.0
REVISIT_FOR = 300.0


class Survey:
    """Probes the configured addresses that are not those of members, and reports to the process's own cluster."""

    def __init__(self, config: Config, servers: Servers) -> None:
        self._addresses = list(config.servers)
        self._servers = servers
        self._probed_at: float | None = None
        self._reported = Sighting()

    def start(self, until: threading.Event) -> None:
        def run() -> None:
            while not until.wait(PERIOD):
                with contextlib.suppress(WeirError):  # the next step tries again
                    self._step()

        threading.Thread(target=run, name="weir survey", daemon=True).start()

    def _step(self) -> None:
        pin = self._servers.pin
        if not pin.cluster:
            return
        if self._probed_at is None:
            pin.members = pin.members or self._list_members()
            self._probe([address for address in self._addresses if address not in pin.members])
        elif now() - pin.last.at < REVISIT_FOR and now() - self._probed_at >= REVISIT_EVERY:
            self._probe([pin.last.address])
        last = pin.last
        if last != self._reported and now() - last.at <= REVISIT_EVERY:  # an outage may outlast the other cluster
            self._list_members((("weir-second-cluster-bin", f"{last.address} {last.cluster}".encode()),))
            self._reported = last

    def _list_members(self, metadata: Metadata = ()) -> list[str]:
        """This read reaches the leader, which lists the concerns."""
        listed = self._servers.call("Members/ListMembers", ListMembersRequest(), ListMembersResponse, metadata)
        return [member.address for member in listed.members if member.address]

    def _probe(self, addresses: list[str]) -> None:
        self._probed_at = now()
        for address in addresses:
            self._servers.probe(address, reconnect=True)  # a load balancer chooses again, and the pin notes a sighting
