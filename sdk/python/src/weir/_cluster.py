"""Keeps a process with one cluster: "Stay with one cluster" in docs/reference/protocol.md."""

import math
import threading
from typing import NamedTuple

import grpc

from weir._errors import WeirError
from weir._lease import now
from weir._log import log

Metadata = tuple[tuple[str, str | bytes], ...]

CLUSTER_KEY = "weir-cluster-bin"
# For how long only other clusters must have responded before the process gives up its own.
REPLACED_AFTER = 5.0
LOG_EVERY = 60.0


class Sighting(NamedTuple):
    """A meeting with a server of another cluster."""

    address: str = ""
    cluster: str = ""
    at: float = -math.inf


def cluster_of(call: grpc.Call) -> str:
    """Returns the cluster that the server has named. The call must have ended, or have had a response."""
    return bytes(dict(call.initial_metadata() or ()).get(CLUSTER_KEY, b"")).decode(errors="replace")


class ClusterPin:
    """Remembers the first cluster that has served the process. Any thread may use it."""

    def __init__(self, addresses: list[str]) -> None:
        self.cluster = ""
        self.last = Sighting()
        self.members: list[str] = []
        self._addresses = addresses
        self._lock = threading.Lock()
        self._foreign: set[str] = set()  # the addresses whose last response came from another cluster
        self._foreign_since = math.inf
        self._logged_at = -math.inf

    def metadata(self) -> Metadata:
        """Makes the servers of other clusters reject a call before they act on it."""
        return ((CLUSTER_KEY, self.cluster.encode()),)

    def check(self, address: str, cluster: str, error: WeirError | None = None) -> None:
        """Takes the result of an attempt, and raises `error`, or another one if the result comes from another cluster.

        Only a success chooses the cluster, so that a leftover server without a quorum cannot capture the process.
        """
        with self._lock:
            if not self.cluster and not error:
                self.cluster = cluster
            rejected = error is not None and error.reason == "WRONG_CLUSTER"
            due = False
            if self.cluster and (rejected or cluster not in ("", self.cluster)):
                error = self._note_sighting(address, "" if cluster == self.cluster else cluster)
                if due := now() - self._logged_at >= LOG_EVERY:
                    self._logged_at = now()
            else:
                self._foreign.discard(address)
                self._foreign_since = math.inf
        if due:
            log.error("the servers' addresses lead to two clusters: %s", error)
        if error:
            raise error from None

    def _note_sighting(self, address: str, cluster: str) -> WeirError:
        if now() - self.last.at > REPLACED_AFTER:
            self._foreign_since = math.inf
        self.last = Sighting(address, cluster, now())
        self._foreign.add(address)
        self._foreign_since = min(self._foreign_since, now())
        # While any member is merely unreachable, the process must wait. If it gave up, it would be restarted, and
        # would then join the other cluster.
        if self._foreign >= {*self._addresses, *self.members} and now() - self._foreign_since >= REPLACED_AFTER:
            return WeirError("WRONG_CLUSTER", (
                f"this process belongs to cluster {self.cluster}, but all its addresses lead to another; "
                "check the addresses, or restart the process if the cluster was replaced on purpose"
            ))
        return WeirError("SECOND_CLUSTER", (
            f"{address} leads to another cluster ({cluster or 'id unknown'}), and this process stays with cluster "
            f"{self.cluster}; stop the wrong cluster's servers, or correct the addresses"
        ), {"class": "not_proposed"})
