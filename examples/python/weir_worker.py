"""A worker for a shard group, written from docs/reference/protocol.md. `run` is the entry point.

One loop owns the protocol's state. Each handler, and the reader of the session, has a thread of its own.
"""

import itertools
import logging
import os
import queue
import signal
import socket
import threading
import time
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import grpc

from weir.v1 import session_pb2 as pb
from weir.v1.common_pb2 import RequestHeader
from weir.v1.session_pb2_grpc import NodeSessionStub
from weir_client import WeirError, connect
from weir_lease import CLOCK_CLASS, IncarnationEnded, Lease, now
from weir_shards import Fatal, Fenced, Handler, LeaseLapsed, Placements, Shard

__all__ = ["Config", "Fatal", "Fenced", "LeaseLapsed", "Shard", "run"]

log = logging.getLogger("weir")

PROTOCOL = 1
POLL_SECONDS = 0.05
CALL_SECONDS = 2.0
NAME_WAIT_SECONDS = 60.0


def _servers_from_environment() -> list[str]:
    return os.environ.get("WEIR_SERVERS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",")


def _tls_from_environment() -> list[Path]:
    values = [os.environ.get(name, "") for name in ("WEIR_TLS_CA", "WEIR_TLS_CERT", "WEIR_TLS_KEY")]
    if any(values) and not all(values):
        raise ValueError("set all of WEIR_TLS_CA, WEIR_TLS_CERT and WEIR_TLS_KEY, or none")
    return [Path(value) for value in values if value]


@dataclass(frozen=True)
class Config:
    """A worker's settings. Times are in seconds."""

    group: str
    name: str = field(default_factory=lambda: f"{socket.gethostname()}-{uuid.uuid4().hex[:6]}")
    servers: Sequence[str] = field(default_factory=_servers_from_environment)
    tls: Sequence[Path] = field(default_factory=_tls_from_environment)  # the CA, certificate and key files
    lease: float = 10.0
    stop_grace: float = 30.0  # the process exits if a handler takes longer to stop
    address: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)

    @property
    def node(self) -> str:
        return f"{self.group}/{self.name}"


def run(config: Config, handler: Handler, shutdown: threading.Event | None = None) -> None:
    """Calls `handler` in a thread for each owned shard, until `shutdown` is set: by default, by SIGTERM or SIGINT."""
    shutdown = shutdown or _set_by_signals()
    previous = pb.RegisterResponse()
    while registered := _register(config, previous, shutdown):
        log.info("registered as %s, incarnation %d", config.node, registered.incarnation)
        previous = registered
        try:
            _Incarnation(config, registered, handler).run(shutdown)
        except IncarnationEnded as cause:
            log.warning("the incarnation has ended: %s", cause)
        else:
            _goodbye(config, registered)


def _set_by_signals() -> threading.Event:
    event = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: event.set())
    return event


def _new_header() -> RequestHeader:
    return RequestHeader(request_id=str(uuid.uuid4()))


def _register(config: Config, previous: pb.RegisterResponse, shutdown: threading.Event) -> pb.RegisterResponse | None:
    """Returns a new incarnation, or None if the worker is shut down first."""
    request = pb.RegisterRequest(
        header=_new_header(), group=config.group, node=config.node, protocol=PROTOCOL, clock_class=CLOCK_CLASS,
        lease_ms=round(config.lease * 1000), address=config.address, labels=config.labels,
        cluster=previous.cluster, highest_generation=previous.incarnation >> 36,
    )
    servers = itertools.cycle(config.servers)
    name_taken_since = None
    while not shutdown.is_set():
        try:
            with connect(next(servers), config.tls) as channel:
                response: pb.RegisterResponse = NodeSessionStub(channel).Register(request, timeout=CALL_SECONDS)
        except grpc.RpcError as cause:
            error = WeirError(cause)
            # A silent holder of the name is a crashed predecessor, whose expiry elections can postpone.
            name_taken = error.reason == "NODE_LIVE" and "holder_silent" not in error.facts
            name_taken_since = (name_taken_since or now()) if name_taken else None
            if name_taken_since and now() - name_taken_since > NAME_WAIT_SECONDS:
                raise error from None
            if error.reason in ("NODE_LIVE", "FEATURE_LEVEL", "GENERATION_TOO_OLD"):
                request.header.CopyFrom(_new_header())  # the old id would get the same rejection
            elif not error.retryable:
                raise error from None
            log.warning("registration failed; retrying: %s", error)
            time.sleep(0.5)
            continue
        if response.group != config.group:
            raise RuntimeError("these servers do not support shard groups; upgrade them")
        return response
    return None


def _goodbye(config: Config, registered: pb.RegisterResponse) -> None:
    request = pb.GoodbyeRequest(header=_new_header(), node=config.node, incarnation=registered.incarnation)
    for address in config.servers:
        try:
            with connect(address, config.tls) as channel:
                NodeSessionStub(channel).Goodbye(request, timeout=CALL_SECONDS)
            return
        except grpc.RpcError as cause:
            error = WeirError(cause)
            if error.reason in ("STALE_INCARNATION", "NODE_EXPIRED"):
                return
            log.warning("goodbye at %s failed: %s", address, error)


class _Session:
    """One stream, on a connection of its own. A failure of the stream arrives in `inbox` as a Close."""

    def __init__(self, channel: grpc.Channel, wake: threading.Event) -> None:
        self.inbox: queue.SimpleQueue[pb.SessionResponse] = queue.SimpleQueue()
        self.outbox: queue.SimpleQueue[pb.SessionRequest | None] = queue.SimpleQueue()
        self.renewed_at = now()
        self._channel = channel
        self._wake = wake
        self._stream = NodeSessionStub(channel).Session(iter(self.outbox.get, None))
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        text = "the server ended the stream"
        try:
            for message in self._stream:
                self.inbox.put(message)
                self._wake.set()
        except grpc.RpcError as cause:
            text = str(WeirError(cause))
        self.inbox.put(pb.SessionResponse(close=pb.Close(text=text)))
        self._wake.set()

    def close(self) -> None:
        self.outbox.put(None)
        self._channel.close()


class _Incarnation:
    """Runs one registration, through any number of sessions."""

    def __init__(self, config: Config, registered: pb.RegisterResponse, handler: Handler) -> None:
        self._config = config
        self._registered = registered
        self._servers = itertools.cycle(config.servers)
        self._wake = threading.Event()
        self._lease = Lease(registered.lease_ms / 1000)
        self._placements = Placements(handler, config.stop_grace, self._wake.set)
        self._heartbeat_due = 0.0
        self._failures = 0  # sessions that have ended since the last ack
        self._session = self._open(next(self._servers))

    def run(self, shutdown: threading.Event) -> None:
        """Returns after a shutdown, or raises. In both cases, every handler has returned."""
        try:
            while not (shutdown.is_set() and self._placements.all_ended()):
                self._wake.wait(POLL_SECONDS)
                self._wake.clear()
                self._receive()
                if shutdown.is_set():
                    self._placements.stop_all("NODE_GOODBYE")
                self._placements.advance(self._lease.period)
                self._send()
        finally:
            self._lease.revoke()
            self._placements.stop_all("LEASE_LAPSED")
            self._session.close()
            while not self._placements.all_ended():
                time.sleep(POLL_SECONDS)
                self._placements.advance(self._lease.period)

    def _open(self, address: str) -> _Session:
        session = _Session(connect(address, self._config.tls), self._wake)
        session.outbox.put(pb.SessionRequest(hello=pb.Hello(
            cluster=self._registered.cluster, node=self._config.node, incarnation=self._registered.incarnation,
            protocol=PROTOCOL,
        )))
        self._heartbeat_due = 0.0
        self._placements.on_new_session()
        return session

    def _receive(self) -> None:
        while not self._session.inbox.empty():
            message = self._session.inbox.get()
            match message.WhichOneof("message"):
                case "ack":
                    if self._lease.renew(message.ack):
                        self._session.renewed_at = now()
                        self._failures = 0
                case "orders":
                    self._lease.saw_term(message.orders.term)
                    self._placements.on_orders(message.orders)
                case "report_ack":
                    self._placements.on_report_ack(message.report_ack)
                case "ask_list":
                    self._session.outbox.put(pb.SessionRequest(list=self._placements.pairs()))
                case "close":
                    self._on_close(message.close)
                    return  # the next session may fail at once too, and the placements must not wait for that
        if now() - self._session.renewed_at > self._lease.seconds / 2:
            self._on_close(pb.Close(text="no ack for half a lease"))

    def _on_close(self, close: pb.Close) -> None:
        if close.reason == "STALE_INCARNATION":
            raise IncarnationEnded(close.text)
        if close.reason in ("WRONG_CLUSTER", "PROTOCOL_UNKNOWN"):
            raise RuntimeError(f"{close.reason}: {close.text}")
        if self._failures % 50 == 0:  # an outage would otherwise flood the log
            log.info("the session has ended; reconnecting: %s", close.text)
        self._failures += 1
        self._session.close()
        time.sleep(POLL_SECONDS)
        self._session = self._open(close.leader or next(self._servers))

    def _send(self) -> None:
        if now() >= self._heartbeat_due:
            self._heartbeat_due = now() + self._registered.heartbeat_ms / 1000
            heartbeat = pb.Heartbeat(
                seq=self._lease.next_heartbeat(), gate_open=self._lease.period.valid(),
                newest_ack=self._lease.newest_ack, highest_generation=self._registered.incarnation >> 36,
            )
            self._placements.describe(heartbeat)
            self._session.outbox.put(pb.SessionRequest(heartbeat=heartbeat))
        if reports := self._placements.due_reports():
            self._session.outbox.put(pb.SessionRequest(report=pb.Report(reports=reports)))
