"""For each check of `weir conformance`, a bug in the package that the check must find.

Usage: broken_workers.py CHECK runs the conformance worker with that bug. Without an argument, it verifies that every
bug still fits the source, and prints the expected problems as JSON.
"""

import json
import runpy
import sys
from importlib.machinery import SourceFileLoader
from importlib.util import find_spec
from pathlib import Path

LAPSED = "after its lease had ended"
AT_BARRIER = "while it was at a barrier"
NO_EXIT = "did not exit"
NO_PAUSE = "pause between attempts"
NO_REPORT = "did not send a final report"
NO_SESSION = "did not open a new session"
NO_WORK = "did not print"
STAYS = "at the other server"


def never(module, condition):
    return module, condition, "False"


def always(module, condition):
    return module, condition, "True"


def omit(module, statement):
    return module, statement, "pass"


# Each entry has a part of the expected problem, and then edits: a module, a text in it, and the replacement.
BUGS = {
    "start": ("the running set", ("placements", "x ^ epoch", "x")),
    "register": ("same request id", ("membership", "self._request.header.CopyFrom(new_header())  #", "#")),
    "first-ack": ("before the first ack", ("lease", "-math.inf\n        self.limit", "now() + 9\n        self.limit")),
    "stop": ("after its final report", ("placements", "runner.advance():", (
        "runner.advance() or runner.shard.stopping.is_set() and pb.PlacementReport(what=pb.REPORT_KIND_STOPPED):"))),
    "duplicate-order": ("started twice", ("placements", "pair = (order.dispatcher, order.epoch)", (
        "pair = (order.dispatcher, order.epoch); self._tracked.clear(); self._busy.clear()"))),
    "late-order": ("started twice", never("placements", "orders.index < self._min_index")),
    "closing": ("the old one was still working", never("placements", "work.shard in self._busy")),
    "reports": ("final report after a late", never("placements", "placement.report.what != reported.what")),
    "failover": ("the same incarnation", always("incarnation", 'close.reason == "STALE_INCARNATION"')),
    "lapse": (LAPSED, omit("lease", "self.period = Period()"),
              ("ownership", "self.lose(self._lapse())", "return LAPSE")),
    "late-ack": (LAPSED, ("lease", "self._sent_at[ack.seq] +", "now() +")),
    "duplicate-ack": (LAPSED, ("lease", "return False", "self.period.deadline = now() + self.seconds; return False")),
    "deposed-leader": (LAPSED, never("lease", "ack.term < self._term")),
    "orders-term": (LAPSED, omit("incarnation", "self.lease.saw_term(message.orders.term)")),
    "granted-lease": (LAPSED, ("worker", "registered.lease_ms / 1000", "self._config.lease")),
    "lapsed-start": ("gate was closed", always("placements", "period.valid(self._tenure.max_write)"),
                     ("runner", " or self._ownership.loss())", ")")),
    "pause": (LAPSED, ("lease", "now() + margin < self.deadline", "self.deadline > 0")),
    "clock-stall": ("clock to have stalled", ("lease", "ack.elapsed_ns", "0")),
    "expiry": ("lacks the cluster", omit("membership", "self._request.cluster = registered.cluster")),
    "restore": ("restored cluster", ("membership", "max(self._request.highest_generation, generation)",
                                     "self._request.highest_generation or generation")),
    "shutdown": ("say goodbye", always("worker", "self._membership.goodbye(registered)")),

    "register-retry": ("but ended", ("membership", '"FEATURE_LEVEL": 15.0, ', "")),
    "register-quota": ("but ended", always("membership", "is_permanent(error)")),
    "register-invalid": (NO_EXIT, never("api", 'error.facts.get("class") == "invalid"')),
    "register-denied": (NO_EXIT, omit("membership", "raise error")),
    "session-denied": (NO_EXIT, never("incarnation", 'close.reason == "PERMISSION_DENIED"')),
    "protocol-unknown": (NO_EXIT, ("incarnation", "PROTOCOL_UNKNOWN", "-")),
    "silent-session": (NO_SESSION, ("incarnation", "return half", "return math.inf")),
    "unknown-message": (NO_WORK, ("incarnation", 'WhichOneof("message")', 'WhichOneof("message").lower()')),
    "partial-orders": ("more were to come", never("placements", "orders.more")),
    "running-set": ("before the ack", ("placements", "in_running_set: bool = False", "in_running_set: bool = True")),
    "stop-reasons": ('instead of "LEASE_LAPSED"', ("runner", "reason=loss.reason", 'reason="HANDLER_FAILED"')),
    "lost-goodbye": (NO_EXIT, ("membership", "GOODBYE_SECONDS)", "math.inf)")),

    "heartbeat-period": ("twice as often", ("incarnation", "self.pace.next()", "0")),
    "register-backoff": (NO_PAUSE, omit("membership", "sleep(max(backoff(failures, 0.2, 0.5), crowded))")),
    "backoff": (NO_PAUSE, always("incarnation", "now() >= self._reconnect_at")),
    "backoff-limit": ("at most 500 ms", ("api", "min(shortest * 1.15 ** min(failures, 100), longest)",
                                         "shortest * 2 ** failures")),
    "connection-reuse": ("a new connection", never("channels", "not self._closed")),
    "drift": ("drift for a stall", ("lease", "* DRIFT", "")),
    "short-stall": ("far too slowly", ("lease", "DRIFT = 1.25", "DRIFT = 2.5")),

    "next-server": (STAYS, ("incarnation", "self._servers.next_address()", "self._config.servers[0]")),
    "redirect": (STAYS, ("incarnation", "self._leader or ", "")),
    "discovery": (STAYS, ("api", ", *self.pin.members]", "]")),
    "relay": (NO_SESSION, ("api", "weir-unreachable", "other")),
    "relay-return": ("return to the leader", omit("session", "self.move_to = leader")),
    "one-cluster": ("without its cluster", ("cluster", "self.cluster.encode()", 'b""')),
    "replaced-cluster": (NO_SESSION, always("cluster", "now() - self._foreign_since >= REPLACED_AFTER")),

    "tls": ("did not open a session", ("credentials", "(ca, key, cert)", "(ca)")),
    "tls-name": ("agent's certificate", ("api", "server.weir", "n1.agent.weir")),
    "tls-renewal": ("renewed certificate", always("api", "latest is in_use")),
    "tls-bad-renewal": (STAYS, ("credentials", "context.load_cert_chain", "#")),

    "pacing": ("kept its period", never("pace", "requested > 0")),
    "pacing-limit": ("most of its lease", ("pace", "min(requested, self._longest)", "requested")),
    "paced-reconnect": ("long before", omit("incarnation", "self._spread_out(session)")),
    "standby": ("connect to the other member", never("api", "in_use in members")),
    "tls-resumption": ("full handshake", ("api", "grpc.ssl_session_cache", "other")),

    "witness": ("did not report the exit", never("exits", 'record["lock"] == free')),
    "false-witness": ("only paused", omit("exits", "fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)")),

    "handler-error": ("error's message", ("runner", "clip(report.detail, MAX_DETAIL)", '""')),
    "handler-return": ('instead of "HANDLER_RETURNED"', ("runner", "reason=RETURNED.reason, ", "")),
    "handler-fatal": ("fatal=false", ("runner", ", fatal=isinstance(error, Fatal)", "")),
    "handler-panic": (NO_REPORT, ("calls", "except BaseException", "except Exception")),
    "canceled-error": ('instead of ""', ("runner", "not isinstance(error, Fatal)", "error is None")),
    "stop-cause": ("has seen the cause", ("placements", "get(order.stop_cause)", "get(order.stop_cause or 4)")),
    "stuck": ("HANDLER_STUCK", ("runner", "self._config.progress_deadline or math.inf", "math.inf")),
    "retrying": ("HANDLER_RETRYING", omit("runner", "self._doubt_if_retrying()")),
    "load": ("total load", ("placements", "rows=load", "rows=1")),
    "stall-failover": ("repeat the stall", omit("placements", "placement.progress_sent = None")),
    "ready": ("before it was ready", never("runner", "self._config.reports_ready")),
    "slow-shutdown": ('instead of "NODE_GOODBYE"', ("incarnation", "stop_all(GOODBYE)", 'stop_all("")')),
    "hung": ("had not returned", always("worker", "not self.shards")),
    "max-write-gate": ("less than MaxWrite", ("ownership", "valid(self.tenure.max_write)", "valid()")),
    "max-write-stop": ("still take effect", ("runner", "self._config.max_write * DRIFT", "0")),

    "lag": ("SHARD_LAGGING", never("lag", "lag > limit")),
    "lag-failure": ("SHARD_LAG_UNKNOWN", never("lag", "now() - since >= self._lag.limit")),
    "lag-hang": ("SHARD_LAG_UNKNOWN", ("lag", "now() + self._lag.limit", "math.inf")),
    "watchers": ("limit of its lag", omit("placements", "heartbeat.watchers.CopyFrom(self._tenure.watchers)")),

    "identity": ("differs from the settings", ("membership", "config.weight", "100")),
    "host-label": ("lacks the label", ("config", '"host": label, ', "")),
    "create-group": ("had been removed", ("membership", "create=not self._generation", "create=True")),
    "count-mismatch": (NO_EXIT, omit("membership", "check_count(self._config, actual)")),
    "changed-count": ("another count", ("placements", "check_count(self", "(self")),
    "resize": ("another count", ("shard", "int = work.shard_count", "int = 4")),

    "readiness": ("/readyz did not respond with 503", ("worker", "return period.valid()", "return True")),
    "unready-shutdown": ("/readyz did not respond with 503", ("worker", "None or self._is_stopping()", "None")),
    "metrics": ("handler_starts_total", omit("runner", "handlers.starts += 1")),

    "warm-up": ("repeated or discarded", ("warmup", "self._ahead.pop(dispatcher, None) or ", "")),
    "warm-up-failure": ("START_FAILED", ("warmup", "REPORT_KIND_START_FAILED", "REPORT_KIND_WARM")),
    "warm-up-discard": ("callback discard", ("warmup", "max(lease, MIN_KEEP)", "1e9")),
    "cold-start": ("before its warm-up", ("runner", "(self._claim, self._warm_up)", "(self._claim,)")),
    "handover": (NO_WORK, never("incarnation", "ack.handing_over")),
    "handover-arrival": ("before the shard", ("placements", "_warm_ups.discard_unready()", "_warm_ups.discard_all()")),
    "handover-timeout": ("say goodbye", ("incarnation", "self._config.warm_up_timeout", "600")),

    "claim": ("before its claim", ("runner", "(self._claim, self._warm_up)", "(self._warm_up,)")),
    "failsafe": ("keep printing", omit("failsafe", "permit.confirmed(asked_at)")),
    "failsafe-gate": (LAPSED, ("shard", "if ownership.permit:", "if False:")),
    "failsafe-denied": ("granted limit", ("incarnation", "registered.failsafe_ms", "60_000")),
    "failsafe-limit": ("granted limit", always("lease", "now() < self.deadline + self.limit")),
    "failsafe-foreign": ("keep printing", never("incarnation", "self.lease.period.within_limit()")),
    "failsafe-expiry": ("say goodbye", ("worker", "if not self.shards:", "if self._stop_requested:")),
    "refuted": (NO_REPORT, never("permit", "self._asked_at - self._claimed_at < WATCH_CLAIM_FOR")),
    "unconfirmed": (NO_REPORT, always("permit", "now() - self._asked_at < self._lease")),
    "slow-confirm": ("give up a confirmation", omit("failsafe", "self._abandon(attempts[-1])")),
    "stale-read": ("from memory", always("permit", "now() - self._asked_at < MAX_STALENESS")),

    "barrier": (AT_BARRIER, never("arrival", "known.is_open or self.action")),
    "barrier-found": ("has not found", always("barriers", "notice.action == pb.BARRIER_ACTION_ARRIVE")),
    "barrier-store": ("whose commit the store lacks", never("barriers", "self.is_uncommitted")),
    "gate-nested": ("callback transacted", ("gate", "self.is_closed and not self.has_caller()", "self.is_closed")),
    "gate-arrive": ("callback transacted", never("arrival", "self.gate.has_caller()")),
    "barrier-action": ("has failed as written", always("action", "self._has_succeeded and call.error is None")),
    "barrier-held": (AT_BARRIER, never("runner", "self._participant.hold()")),
    "barrier-cancel": ('instead of "canceled"', never("barriers", "order.action == pb.BARRIER_ACTION_CANCEL")),
    "barrier-answer": ("callback arrived", omit("incarnation", "self._barriers.on_answer(message.barrier_answer)")),
    "barrier-stop": (AT_BARRIER, omit("arrival", "self._leave(known)")),
    "watermark": ("lowest number", ("placements", "min(members", "max(members")),

    "route": ('address "first"', ("keys", '"big"', '"little"')),
    "route-move": ('address ""', ("router", "for o in update.owners]", "for o in update.owners if o.token]")),
    "route-fragment": ("middle of an update", never("router", "response.fragment")),
    "route-resize": ('address "second"', ("router", "o.count or update.count", "update.count")),
    "route-outage": ("no server responded", always("router", "is_permanent(error)")),
    "route-stale": ("older table", never("router", "(update.generation, update.index) < self._version")),
    "route-follower": ("still finds the group", ("router", "return self._is_group_missing()", "return True")),
    "route-removed": ('address ""', ("router", "return self._is_group_missing()", "return False")),
}


def broken_sources(check):
    sources = {}
    for module, old, new in BUGS[check][1:]:
        path = Path(find_spec("weir").origin).with_name(f"_{module}.py")
        if old not in path.read_text():
            sys.exit(f"the bug for {check} no longer fits: {path} lacks {old!r}")
        sources[f"weir._{module}"] = compile(path.read_text().replace(old, new), path, "exec")
    return sources


if len(sys.argv) == 1:
    print(json.dumps({check: bug[0] for check, bug in BUGS.items() if broken_sources(check)}))
else:
    broken, get_code = broken_sources(sys.argv[1]), SourceFileLoader.get_code
    SourceFileLoader.get_code = lambda self, name: broken.get(name) or get_code(self, name)
    sys.argv[1] = "threads"
    runpy.run_path(str(Path(__file__).with_name("conformance_worker.py")))
