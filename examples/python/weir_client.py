"""A small Weir client: TLS, request ids, retries, error details and pagination."""

import itertools
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

import grpc

import weir
from weir.v1 import changefeeds_pb2, dispatchers_pb2, operators_pb2, tables_pb2
from weir.v1.changefeeds_pb2_grpc import ChangefeedsStub
from weir.v1.common_pb2 import RequestHeader
from weir.v1.dispatchers_pb2_grpc import DispatchersStub
from weir.v1.operators_pb2_grpc import OperatorsStub

T = TypeVar("T")

ATTEMPT_SECONDS = 5.0
CALL_SECONDS = 60.0


class WeirError(Exception):
    """A failed call. `reason` is a stable code, or empty if no server responded."""

    def __init__(self, error: grpc.RpcError) -> None:
        decoded = weir.error_of(error)
        self.reason = "" if "grpc_code" in decoded.facts else decoded.reason
        self.facts = decoded.facts if self.reason else {}
        super().__init__(f"{self.reason or error.code().name}: {error.details()}")
        if self.reason:
            self.retryable = self.facts.get("class") in ("not_proposed", "unknown")
        else:
            self.retryable = error.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


def connect(address: str, tls: Sequence[Path] = ()) -> grpc.Channel:
    """Opens a channel. `tls` is empty, or the CA, certificate and key files."""
    if not tls:
        return grpc.insecure_channel(address)
    ca, cert, key = (path.read_bytes() for path in tls)
    credentials = grpc.ssl_channel_credentials(ca, key, cert)
    return grpc.secure_channel(address, credentials, [("grpc.ssl_target_name_override", "server.weir")])


def new_header() -> RequestHeader:
    """Identifies one request. All of its retries must use the same header."""
    return RequestHeader(request_id=str(uuid.uuid4()), by="python")


class Client:
    """Calls any server of a cluster; followers forward to the leader."""

    def __init__(self, channels: Sequence[grpc.Channel]) -> None:
        self._channels = channels

    def call(self, method: Callable[[grpc.Channel], Any], request: object, response_type: type[T]) -> T:
        """Sends the same request to one server after another until its outcome is known."""
        deadline = time.monotonic() + CALL_SECONDS
        channels, backoff = itertools.cycle(self._channels), 0.025
        while True:
            try:
                response = method(next(channels))(request, timeout=ATTEMPT_SECONDS)
                assert isinstance(response, response_type)
                return response
            except grpc.RpcError as cause:
                error = WeirError(cause)
                if not error.retryable or time.monotonic() > deadline:
                    raise error from cause
            time.sleep(backoff)
            backoff = min(2 * backoff, 1.0)

    def create(self, name: str, source: str, sink: str, tables: Sequence[tables_pb2.TableSpec]) -> int:
        """Creates a changefeed and returns its id. An agent checks and splits the tables."""
        request = changefeeds_pb2.CreateChangefeedRequest(
            header=new_header(), name=name, source=source, sink=sink, tables=tables,
            validation=tables_pb2.VALIDATION_STRICT,
        )
        response = self.call(
            lambda c: ChangefeedsStub(c).CreateChangefeed, request, changefeeds_pb2.CreateChangefeedResponse,
        )
        return response.changefeed_id

    def get(self, name: str) -> changefeeds_pb2.Changefeed | None:
        """Returns a changefeed, or None if it does not exist."""
        request = changefeeds_pb2.GetChangefeedRequest(name=name)
        try:
            response = self.call(
                lambda c: ChangefeedsStub(c).GetChangefeed, request, changefeeds_pb2.GetChangefeedResponse,
            )
        except WeirError as error:
            if error.reason == "UNKNOWN_CHANGEFEED":
                return None
            raise
        return response.changefeed

    def remove(self, name: str) -> None:
        """Starts a removal. The changefeed exists until its replication slot is dropped."""
        request = changefeeds_pb2.RemoveChangefeedRequest(header=new_header(), name=name)
        self.call(lambda c: ChangefeedsStub(c).RemoveChangefeed, request, changefeeds_pb2.RemoveChangefeedResponse)

    def dispatchers(self, changefeed: str, page_size: int = 0) -> Iterator[dispatchers_pb2.Dispatcher]:
        """Yields the dispatchers of all pages."""
        request = dispatchers_pb2.ListDispatchersRequest(changefeed=changefeed, page_size=page_size)
        while True:
            page = self.call(
                lambda c: DispatchersStub(c).ListDispatchers, request, dispatchers_pb2.ListDispatchersResponse,
            )
            yield from page.dispatchers
            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    def move(self, dispatcher: dispatchers_pb2.Dispatcher, node: str) -> int:
        """Moves a dispatcher, unless it has moved since it was read, and returns the operator's id."""
        spec = operators_pb2.OperatorSpec(
            kind=operators_pb2.OPERATOR_KIND_MOVE, dispatcher=dispatcher.id, to=node,
            from_any=True, expect_epoch=dispatcher.epoch,
        )
        request = operators_pb2.AdmitOperatorRequest(header=new_header(), operator=spec)
        response = self.call(lambda c: OperatorsStub(c).AdmitOperator, request, operators_pb2.AdmitOperatorResponse)
        return response.admission.op_id
