"""Connections and calls to the servers: "Connect" in docs/reference/protocol.md."""

import itertools
import random
import time
import uuid
from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any, TypeVar

import grpc

from weir._channels import Channels
from weir._cluster import ClusterPin, Metadata, cluster_of
from weir._config import Config
from weir._credentials import Credentials
from weir._errors import WeirError
from weir._log import log
from weir.v1.common_pb2 import CONSISTENCY_STALE, ReadOptions, RequestHeader
from weir.v1.members_pb2 import ListMembersRequest, ListMembersResponse

T = TypeVar("T")

ATTEMPT_SECONDS = 2.0
# An attempt gets another second for this many bytes of its request, such as a long list of shards.
BYTES_PER_SECOND = 400_000
# For how long a connection is kept although attempts time out, because a busy server may still finish its handshake.
HANDSHAKE_SECONDS = 10.0
# A load balancer chooses a server for each connection, so one that leads to a useless server is replaced sooner.
BALANCER_SECONDS = 1.0
OPTIONS = [
    ("grpc.use_local_subchannel_pool", 1),  # or else a new channel would inherit the backoff of a failed one
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", 64 << 20),
]
# The servers report some errors with this class. Those without a reason code come from the transport.
RETRYABLE_CLASSES = ("not_proposed", "unknown")
PERMANENT_REASONS = (
    "PERMISSION_DENIED", "WRONG_CLUSTER", "PROTOCOL_UNKNOWN", "FEATURE_LEVEL", "CHANGEFEED_EXISTS", "GROUP_RESIZED",
    "MALFORMED", "SHARD_COUNT_MISMATCH",
)


def new_header() -> RequestHeader:
    """Identifies one request. Its retries must use the same header until the cluster has decided it."""
    return RequestHeader(request_id=str(uuid.uuid4()))


def backoff(failures: int, shortest: float, longest: float) -> float:
    """Returns the pause before a retry. It is random, so that the workers that have lost one leader spread out."""
    return min(shortest * 1.15 ** min(failures, 100), longest) * random.uniform(0.5, 1.0)


def is_retryable(error: WeirError) -> bool:
    return error.facts.get("class") in RETRYABLE_CLASSES


def is_permanent(error: WeirError) -> bool:
    """Reports whether a call keeps failing until a person changes this process or the cluster, as Go's package does.

    Any other rejection, such as a full quota, may end by itself, so the call is repeated with a new request id.
    """
    if is_retryable(error):
        return False
    return error.reason in PERMANENT_REASONS or error.reason.startswith("TLS_") or error.facts.get("class") == "invalid"


def error_of(cause: grpc.RpcError) -> WeirError:
    """Decodes the error of a call with the stubs of `weir.v1`.

    If no server has given a reason, the error has the fact `grpc_code`.
    """
    status = dict(cause.trailing_metadata() or ()).get("grpc-status-details-bin", b"")
    for detail in _fields(status, 3):
        if b"".join(_fields(detail, 1)).endswith(b"/google.rpc.ErrorInfo"):
            info = b"".join(_fields(detail, 2))
            facts = {_text(entry, 1): _text(entry, 2) for entry in _fields(info, 3)}
            return WeirError(_text(info, 1), cause.details(), facts)
    code = cause.code().name
    return WeirError("UNREACHABLE", cause.details() or code, {"grpc_code": code, "class": "unknown"})


def _fields(message: bytes, number: int) -> Iterator[bytes]:
    """Yields the values of a string or message field. This spares users the package googleapis-common-protos."""
    position = 0

    def varint() -> int:
        nonlocal position
        value = 0
        for shift in range(0, 70, 7):
            byte = message[position] if position < len(message) else 0
            position += 1
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                break
        return value

    while position < len(message):
        field, wire_type = divmod(varint(), 8)
        if wire_type not in (0, 2):  # those messages have no other
            return
        size = varint()
        if wire_type == 2:
            position += size
            if field == number:
                yield message[position - size:position]


def _text(message: bytes, number: int) -> str:
    return b"".join(_fields(message, number)).decode(errors="replace")


class Servers:
    """Knows the cluster's addresses. Any thread may use it."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._addresses = list(config.servers)
        self.pin = ClusterPin(list(config.servers))
        self._turns = itertools.count()
        self._responsive = ""
        self._channels = Channels(self._open)
        self._timed_out = False  # since the last call of next_address
        self.credentials = Credentials(config.tls or (), self._channels.retire_all)
        self._warned_of: object = None

    def close(self) -> None:
        self._channels.close()

    def learn(self, members: list[str]) -> None:
        """Adds the members' addresses, so that the process outlasts the replacement of all that it was given."""
        self.pin.members = list(filter(None, members))
        self._addresses = list(dict.fromkeys([*self._config.servers, *self.pin.members]))

    def next_address(self) -> str:
        """Takes the servers in turn, but avoids two timeouts in a row, which would use up much of a lease."""
        addresses = self._addresses
        if self._timed_out:
            self._timed_out = False
            if others := set(addresses) - set(self._channels.unreachable()):
                return random.choice(list(others))
        return addresses[next(self._turns) % len(addresses)]

    def accepts_renewal(self, address: str, in_use: object) -> bool:
        """Reports whether the TLS files have changed, and work. A stream must not be given up for files that do not."""
        latest = self.credentials.reload()
        if latest is in_use:
            return False
        accepted = self.probe(address)
        if not accepted and latest is not self._warned_of:
            self._warned_of = latest
            log.warning("cannot connect to %s with the renewed TLS files; keeping the open connection", address)
        return accepted

    def _open(self, address: str) -> grpc.Channel:
        channel = self.connect(address)
        return self._config._link(channel) if self._config._link else channel

    def connect(self, address: str) -> grpc.Channel:
        current = self.credentials.current
        if current is None:
            return grpc.insecure_channel(address, OPTIONS)
        tls = [("grpc.ssl_target_name_override", "server.weir"), ("grpc.ssl_session_cache", current.tickets(address))]
        return grpc.secure_channel(address, current.files, [*OPTIONS, *tls])

    def channel(self, address: str) -> AbstractContextManager[grpc.Channel]:
        self.credentials.reload()
        return self._channels.use(address)

    def metadata(self, address: str) -> Metadata:
        """Names the unreachable addresses, so that a server relays a call instead of redirecting it to one of them."""
        pairs = [("weir-dialed", address), *(("weir-unreachable", other) for other in self._channels.unreachable())]
        return self.pin.metadata() + tuple(pair for pair in pairs if pair[1].isascii() and pair[1].isprintable())

    def responded(self, address: str) -> None:
        self._channels.responded(address)

    def turned_away(self, address: str) -> None:
        """Notes that a server has responded, but cannot help now."""
        self._channels.responded(address)
        if address not in self.pin.members:
            self._channels.retire(address, BALANCER_SECONDS)

    def timed_out(self, address: str, was_working: bool = False) -> None:
        """A connection whose stream was working has no handshake to finish, and may be half-open."""
        keep_for = BALANCER_SECONDS if self.pin.members and address not in self.pin.members else HANDSHAKE_SECONDS
        self._channels.failed(address, 0.0 if was_working else keep_for)
        self._timed_out = True

    def fail(self, address: str, cause: grpc.RpcError) -> None:
        """Notes what a failed call says about its connection, and raises its error."""
        error = error_of(cause)
        code = error.facts.get("grpc_code")
        if code == "DEADLINE_EXCEEDED":
            self.timed_out(address)
        elif code == "UNAVAILABLE" or error.reason == "WRONG_CLUSTER":
            self._channels.failed(address)  # a new channel has no backoff, and resolves the name again
        elif not code and (is_retryable(error) or error.reason == "GENERATION_TOO_OLD"):
            self.turned_away(address)
        elif not code:
            self.responded(address)
        self.pin.check(address, cluster_of(cause), error)

    def probe(self, address: str, reconnect: bool = False) -> bool:
        """Reports whether a server of this cluster responds at the address."""
        if reconnect:
            self._channels.retire(address)
        request = ListMembersRequest(read=ReadOptions(consistency=CONSISTENCY_STALE))
        try:
            self.attempt(address, "Members/ListMembers", request, ListMembersResponse)
        except WeirError:
            return False
        return True

    def stand_by(self, in_use: str) -> None:
        """Connects to the other members, so that an election needs no handshake. A load balancer would hide them."""
        members = self.pin.members
        if in_use in members:
            for address in members:
                if address != in_use:
                    self.probe(address)

    def attempt(self, address: str, method: str, request: Any, response_type: type[T], metadata: Metadata = ()) -> T:
        """Calls one server. `method` is SERVICE/METHOD."""
        decode = getattr(response_type, "FromString")
        response: T
        with self.channel(address) as channel:
            send = channel.unary_unary(f"/weir.v1.{method}", type(request).SerializeToString, decode)
            timeout = ATTEMPT_SECONDS + request.ByteSize() // BYTES_PER_SECOND
            try:
                response, call = send.with_call(request, timeout, self.metadata(address) + metadata)
            except grpc.RpcError as cause:
                self.fail(address, cause)
        self.responded(address)
        self.pin.check(address, cluster_of(call))
        return response

    def call(self, method: str, request: Any, response_type: type[T], metadata: Metadata = ()) -> T:
        """Tries each server once, and raises the last error if none has decided."""
        error = WeirError("UNREACHABLE", "no server is known")
        unreachable = self._channels.unreachable()
        for address in sorted(self._addresses, key=lambda other: (other in unreachable, other != self._responsive)):
            try:
                response = self.attempt(address, method, request, response_type, metadata)
            except WeirError as cause:
                error = cause
                if not is_retryable(error) and error.reason != "GENERATION_TOO_OLD":
                    break
            else:
                self._responsive = address
                return response
        raise error

    def insist(self, method: str, request: Any, response_type: type[T], seconds: float) -> T:
        """Repeats `call` for some time, as an election needs."""
        deadline = time.monotonic() + seconds
        failures = 0
        while True:
            try:
                return self.call(method, request, response_type)
            except WeirError as error:
                if not is_retryable(error) or time.monotonic() >= deadline:
                    raise
            failures += 1
            time.sleep(backoff(failures, 0.1, 0.5))
