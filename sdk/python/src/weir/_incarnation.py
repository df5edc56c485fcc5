"""Runs one registration of a worker, through any number of sessions."""

import math
import queue
import random
import threading
from collections.abc import Callable
from contextlib import suppress

from weir._api import Servers, backoff
from weir._barriers import Barriers
from weir._errors import WeirError
from weir._failsafe import Confirmer
from weir._lease import IncarnationEnded, Lease, now
from weir._log import log
from weir._ownership import LAPSE, Tenure
from weir._pace import Pace
from weir._placements import Placements
from weir._runner import GOODBYE, Handlers
from weir._session import Session
from weir._version import VERSION
from weir.v1 import session_pb2 as pb
from weir.v1.members_pb2 import ListMembersRequest, ListMembersResponse

PROTOCOL = 1
GENERATION_SHIFT = 36
POLL_SECONDS = 0.05
RECONNECT_AFTER = 0.05
# A stall is sent early, because the handler of a crash loop may end before the next heartbeat is due.
EARLY_HEARTBEAT_GAP = 0.25
REPORTS_PER_MESSAGE = 100
# How long a process with a hung handler waits for the leader to acknowledge the handover of its other shards.
HANDOVER_SECONDS = 3.0
# gRPC reopens a lost connection only for a call, so each standby connection gets one this often, or up to twice that.
STANDBY_EVERY = 30.0


class Waker:
    """Wakes the worker's loop. Unlike an Event, a SimpleQueue may be used in a signal handler."""

    def __init__(self) -> None:
        self._wakes: queue.SimpleQueue[None] = queue.SimpleQueue()

    def wake(self) -> None:
        self._wakes.put(None)

    def sleep(self, seconds: float) -> None:
        with suppress(queue.Empty):
            self._wakes.get(timeout=seconds)
            while True:
                self._wakes.get_nowait()


class HandlerHung(Exception):
    """Everything has been handed over but the shards of hung handlers."""


class Incarnation:
    """One thread owns this state. It runs no code of the user's, so that a handler cannot delay a renewal."""

    def __init__(
        self, registered: pb.RegisterResponse, tenure: Tenure, handlers: Handlers, servers: Servers, waker: Waker,
    ) -> None:
        self.lease = Lease(tenure.lease, registered.failsafe_ms / 1000 if handlers.config.failsafe else 0.0)
        self._barriers = Barriers(registered.barriers, waker.wake, registered.checkpoints)
        self.placements = Placements(handlers, tenure, self._barriers)
        self.lapses = 0
        self._registered = registered
        self._node = tenure.node
        self._config = handlers.config
        self._caller = handlers.caller
        self._servers = servers
        self._waker = waker
        self.pace = Pace(registered.heartbeat_ms / 1000, tenure.lease - tenure.max_write)
        self._heartbeat_at = -math.inf
        self._heartbeat_due = 0.0
        self._session: Session | None = None
        self._leader = ""
        self._reconnect_at = 0.0
        self._failures = 0  # sessions that have ended since the last ack
        self._failing_since = 0.0
        self._timeouts = 0  # those of them that never responded
        self._members_hash = 0
        self._standby_at = math.inf
        self._was_valid = False
        self._leaving_from = math.inf  # the first heartbeat that asks for a handover
        self._lags_await = math.inf  # the latest heartbeat, if it had no room for the first lag of some shard
        self._stop_at = math.inf
        self._hung_since = math.inf

    def highest_generation(self) -> int:
        newest: int = max(self._registered.incarnation, self.placements.newest_token)
        return newest >> GENERATION_SHIFT

    def run(self, stop_requested: Callable[[], bool]) -> None:
        """Returns after a shutdown, or raises. Unless it raises HandlerHung, every handler has returned."""
        confirmer = self._start_confirmer()
        try:
            while not (now() >= self._stop_at and self.placements.all_ended()):
                self._step(stop_requested())
                self._waker.sleep(POLL_SECONDS)
        finally:
            self.lease.revoke()
            if confirmer:
                confirmer.stop()
            if self._session:
                self._session.close()
            self._drain()

    def _start_confirmer(self) -> Confirmer | None:
        failsafe = self._config.failsafe
        if not failsafe or not failsafe.confirm or not self.lease.period.limit:
            return None
        return Confirmer(failsafe.confirm, self._caller, self.lease.seconds, self.placements.shards)

    def _drain(self) -> None:
        self.placements.stop_all(LAPSE.reason)
        self.placements.advance(self.lease.period)
        while runners := self.placements.runners():
            if all(runner.hung for runner in runners):
                raise HandlerHung
            self._waker.sleep(POLL_SECONDS)
            self.placements.advance(self.lease.period)

    def _step(self, stop_requested: bool) -> None:
        self._note_lapse()
        self._receive()
        if stop_requested:
            self._shut_down()
        self.placements.advance(self.lease.period)
        if not self._session and now() >= self._reconnect_at:
            self._open()
        if self._session:
            self._send(self._session)

    def _note_lapse(self) -> None:
        valid = self.lease.period.valid()
        limit = self.lease.period.limit
        if self._was_valid and not valid:
            self.lapses += 1
            failsafe = f"entering failsafe mode, in which shards run for up to {limit:g} s if the store confirms them"
            log.warning("the lease of %s has lapsed; %s", self._node, failsafe if limit else "stopping all shards")
        elif valid and not self._was_valid and self.lapses and limit:
            log.warning("the lease of %s is renewed; leaving failsafe mode", self._node)
        self._was_valid = valid

    def _shut_down(self) -> None:
        if self._stop_at == math.inf:
            # A worker that warms up keeps working until its successors have.
            self._stop_at = now() + (self._config.warm_up_timeout if self._config.warm_up else 0)
            self._heartbeat_due = 0.0
            self.placements.leave()
        runners = self.placements.runners()
        can_hand_over = self.lease.period.valid() and not any(runner.hung for runner in runners)
        if not can_hand_over or not self.placements.has_work_to_hand_over():
            self._stop_at = 0.0
        if now() >= self._stop_at:
            self.placements.stop_all(GOODBYE)
        if runners and all(runner.hung for runner in runners):
            self._hung_since = min(self._hung_since, now())
            if self.placements.only_hung_remain() or now() - self._hung_since > HANDOVER_SECONDS:
                raise HandlerHung

    def _open(self) -> None:
        self._session = Session(self._servers, self._leader or self._servers.next_address(), self._waker.wake)
        self._session.send(pb.SessionRequest(hello=pb.Hello(
            cluster=self._registered.cluster, node=self._node, incarnation=self._registered.incarnation,
            protocol=PROTOCOL, version=f"python {VERSION}",
        )))
        self._heartbeat_due = 0.0
        self.placements.on_new_session()
        self._barriers.on_new_session()

    def _receive(self) -> None:
        while (session := self._session) and not session.inbox.empty():
            message = session.inbox.get()
            match message.WhichOneof("message"):
                case "ack":
                    self._on_ack(session, message.ack)
                case "orders":
                    self.lease.saw_term(message.orders.term)
                    self.placements.on_orders(message.orders)
                case "report_ack":
                    self.placements.on_report_ack(message.report_ack)
                case "barrier_answer":
                    self._barriers.on_answer(message.barrier_answer)
                case "ask_list":
                    session.send(pb.SessionRequest(list=self.placements.pairs()))
                case "close":
                    self._on_close(session, message.close)
                    self._spread_out(session)
        if session and now() - session.heard_at > self._patience(session):
            self._timeouts += not session.renewed
            session.note_timeout()
            self._on_close(session, pb.Close(text="the server has not responded in time"))

    def _patience(self, session: Session) -> float:
        """A lost machine sends no reset, so a new session gets little time. That grows, for a leader that is slow."""
        half = self.lease.seconds / 2
        crowded = self.pace.patience(self.lease.period.valid())
        if session.accepted or session.renewed:
            return half + crowded / 2
        return max(min(max(half / 5, 0.5) * (1 + self._timeouts // 2), half), crowded)

    def _on_ack(self, session: Session, ack: pb.Ack) -> None:
        if not self.lease.renew(ack):
            return
        session.heard_at = now()
        session.renewed = True
        self._failures = 0
        self._timeouts = 0
        if ack.seq >= self._leaving_from and not ack.handing_over:
            self._stop_at = 0.0
        if ack.next_heartbeat_ms and not self.placements.leaving:
            requested = now() - self._heartbeat_at + ack.next_heartbeat_ms / 1000
            self._heartbeat_due = self._heartbeat_at + self.pace.follow(requested)
        else:
            self.pace.follow(0)
        if ack.seq >= self._lags_await:  # the group's health is unknown until the leader has every lag
            self._heartbeat_due = 0.0
        if ack.members_hash != self._members_hash:
            self._members_hash = ack.members_hash
            threading.Thread(target=self._learn_members, name="weir members", daemon=True).start()
        if now() >= self._standby_at:
            self._standby_at = now() + STANDBY_EVERY * random.uniform(1, 2)
            threading.Thread(
                target=self._servers.stand_by, args=(session.address,), name="weir standby", daemon=True,
            ).start()
        if session.move_to:  # right after a renewal, the most time is left for a new session
            self._leader = ""
            self._on_close(session, pb.Close(text="a better connection is available", leader=session.move_to))

    def _learn_members(self) -> None:
        try:
            listed = self._servers.insist("Members/ListMembers", ListMembersRequest(), ListMembersResponse, 5.0)
        except WeirError as error:
            log.info("cannot list the servers: %s", error)
            self._members_hash = 0
        else:
            self._servers.learn([member.address for member in listed.members])
            self._standby_at = 0.0

    def _on_close(self, session: Session, close: pb.Close) -> None:
        if close.reason == "STALE_INCARNATION":
            raise IncarnationEnded(close.text)
        # Failsafe mode outlasts these too, since they may come from servers that were started without their data.
        denied = close.reason == "PERMISSION_DENIED" and not self.lease.period.valid()
        if (denied or close.reason in ("WRONG_CLUSTER", "PROTOCOL_UNKNOWN")) and not self.lease.period.within_limit():
            raise WeirError(close.reason, close.text)
        self._failures += 1
        if self._failures == 1:
            self._failing_since = now()
        if self._failures % 100 == 20:  # a change of leader takes a few attempts, and an outage must not flood the log
            log.warning("%s cannot reach the leader; retrying for %.0f s so far: %s",
                        self._node, now() - self._failing_since, close.text)
        session.close()
        self._session = None
        self._leader = "" if self._leader == close.leader else close.leader
        failures = 0 if self._leader else self._failures
        self._reconnect_at = now() + backoff(failures, RECONNECT_AFTER, min(self.lease.seconds / 20, 0.5))

    def _spread_out(self, closed: Session) -> None:
        """Neither a redirect nor a timeout is followed by this delay, since too little of the lease would be left."""
        if closed.renewed or not self._leader:
            until_heartbeat = self._heartbeat_due - now() if closed.renewed else 0.0
            delay = self.pace.reconnect_in(self.lease.period.valid(), until_heartbeat)
            self._reconnect_at = max(self._reconnect_at, now() + delay)

    def _send(self, session: Session) -> None:
        may_be_early = now() - self._heartbeat_at >= EARLY_HEARTBEAT_GAP
        if now() >= self._heartbeat_due or (may_be_early and self.placements.have_urgent_news()):
            self._heartbeat_at = now()
            self._heartbeat_due = now() + self.pace.next()
            session.send(pb.SessionRequest(heartbeat=self._heartbeat()))
        reports = self.placements.due_reports()
        for first in range(0, len(reports), REPORTS_PER_MESSAGE):
            session.send(pb.SessionRequest(report=pb.Report(reports=reports[first:first + REPORTS_PER_MESSAGE])))
        if arrivals := self._barriers.due():
            session.send(pb.SessionRequest(barrier_reports=arrivals))

    def _heartbeat(self) -> pb.Heartbeat:
        heartbeat = pb.Heartbeat(
            seq=self.lease.next_heartbeat(), gate_open=self.lease.period.valid(), newest_ack=self.lease.newest_ack,
            highest_generation=self.highest_generation(),
            leaving=self.placements.leaving and self._config.warm_up is not None,
        )
        if heartbeat.leaving:
            self._leaving_from = min(self._leaving_from, heartbeat.seq)
        self.placements.describe(heartbeat)
        self._lags_await = heartbeat.seq if self.placements.have_lags_left(heartbeat) else math.inf
        return heartbeat
