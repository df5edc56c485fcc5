from weir.v1 import barriers_pb2 as _barriers_pb2
from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

ARRIVALS_STATUS_COMPLETE: ArrivalsStatus
ARRIVALS_STATUS_EVICTED: ArrivalsStatus
ARRIVALS_STATUS_UNSPECIFIED: ArrivalsStatus
ARRIVALS_STATUS_WITHHELD: ArrivalsStatus
DESCRIPTOR: _descriptor.FileDescriptor
GROUP_BARRIER_STATE_ACTING: GroupBarrierState
GROUP_BARRIER_STATE_CANCELED: GroupBarrierState
GROUP_BARRIER_STATE_COLLECTING: GroupBarrierState
GROUP_BARRIER_STATE_COMPLETED: GroupBarrierState
GROUP_BARRIER_STATE_UNSPECIFIED: GroupBarrierState

class BarrierActor(_message.Message):
    __slots__ = ["failure", "node", "running_ms", "shard", "token"]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RUNNING_MS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    failure: str
    node: str
    running_ms: int
    shard: str
    token: int
    def __init__(self, shard: _Optional[str] = ..., node: _Optional[str] = ..., running_ms: _Optional[int] = ..., failure: _Optional[str] = ..., token: _Optional[int] = ...) -> None: ...

class CancelBarrierRequest(_message.Message):
    __slots__ = ["force", "group", "header", "name"]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    force: bool
    group: str
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., group: _Optional[str] = ..., name: _Optional[str] = ..., force: bool = ...) -> None: ...

class CancelBarrierResponse(_message.Message):
    __slots__ = ["barrier", "header"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    barrier: GroupBarrier
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barrier: _Optional[_Union[GroupBarrier, _Mapping]] = ...) -> None: ...

class GetGroupBarrierRequest(_message.Message):
    __slots__ = ["group", "name", "number", "read", "record", "wait_ms"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    group: str
    name: str
    number: int
    read: _common_pb2.ReadOptions
    record: bool
    wait_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., group: _Optional[str] = ..., name: _Optional[str] = ..., wait_ms: _Optional[int] = ..., number: _Optional[int] = ..., record: bool = ...) -> None: ...

class GetGroupBarrierResponse(_message.Message):
    __slots__ = ["barrier", "header"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    barrier: GroupBarrier
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barrier: _Optional[_Union[GroupBarrier, _Mapping]] = ...) -> None: ...

class GetWatermarkRequest(_message.Message):
    __slots__ = ["at_least", "group", "read", "wait_ms"]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    at_least: int
    group: str
    read: _common_pb2.ReadOptions
    wait_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., group: _Optional[str] = ..., at_least: _Optional[int] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class GetWatermarkResponse(_message.Message):
    __slots__ = ["header", "holder", "watermark"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    holder: WatermarkHolder
    watermark: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., watermark: _Optional[int] = ..., holder: _Optional[_Union[WatermarkHolder, _Mapping]] = ...) -> None: ...

class GroupBarrier(_message.Message):
    __slots__ = ["actor", "arrivals", "arrivals_status", "arrived", "attempts", "begun", "cancel_cause", "cancel_code", "canceling", "checkpoint", "ended_at", "ended_before_request", "found_in_stream", "group", "last_actor", "missing", "name", "number", "open_ms", "opened_at", "opened_unix_ms", "record", "requested_by", "shards", "state", "timeout_ms", "waits_for"]
    ACTOR_FIELD_NUMBER: _ClassVar[int]
    ARRIVALS_FIELD_NUMBER: _ClassVar[int]
    ARRIVALS_STATUS_FIELD_NUMBER: _ClassVar[int]
    ARRIVED_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    BEGUN_FIELD_NUMBER: _ClassVar[int]
    CANCELING_FIELD_NUMBER: _ClassVar[int]
    CANCEL_CAUSE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_CODE_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    ENDED_BEFORE_REQUEST_FIELD_NUMBER: _ClassVar[int]
    FOUND_IN_STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    LAST_ACTOR_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    OPENED_AT_FIELD_NUMBER: _ClassVar[int]
    OPENED_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    OPEN_MS_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_BY_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    actor: BarrierActor
    arrivals: _containers.RepeatedCompositeFieldContainer[_barriers_pb2.Arrival]
    arrivals_status: ArrivalsStatus
    arrived: int
    attempts: int
    begun: bool
    cancel_cause: str
    cancel_code: str
    canceling: bool
    checkpoint: bool
    ended_at: int
    ended_before_request: bool
    found_in_stream: bool
    group: str
    last_actor: BarrierActor
    missing: _containers.RepeatedCompositeFieldContainer[MissingShard]
    name: str
    number: int
    open_ms: int
    opened_at: int
    opened_unix_ms: int
    record: _barriers_pb2.BarrierRecord
    requested_by: str
    shards: int
    state: GroupBarrierState
    timeout_ms: int
    waits_for: str
    def __init__(self, group: _Optional[str] = ..., name: _Optional[str] = ..., number: _Optional[int] = ..., state: _Optional[_Union[GroupBarrierState, str]] = ..., arrivals: _Optional[_Iterable[_Union[_barriers_pb2.Arrival, _Mapping]]] = ..., arrivals_status: _Optional[_Union[ArrivalsStatus, str]] = ..., shards: _Optional[int] = ..., arrived: _Optional[int] = ..., missing: _Optional[_Iterable[_Union[MissingShard, _Mapping]]] = ..., waits_for: _Optional[str] = ..., actor: _Optional[_Union[BarrierActor, _Mapping]] = ..., begun: bool = ..., canceling: bool = ..., cancel_cause: _Optional[str] = ..., requested_by: _Optional[str] = ..., found_in_stream: bool = ..., opened_at: _Optional[int] = ..., ended_at: _Optional[int] = ..., opened_unix_ms: _Optional[int] = ..., open_ms: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., ended_before_request: bool = ..., cancel_code: _Optional[str] = ..., checkpoint: bool = ..., last_actor: _Optional[_Union[BarrierActor, _Mapping]] = ..., attempts: _Optional[int] = ..., record: _Optional[_Union[_barriers_pb2.BarrierRecord, _Mapping]] = ...) -> None: ...

class ListGroupBarriersRequest(_message.Message):
    __slots__ = ["group", "read"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    group: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., group: _Optional[str] = ...) -> None: ...

class ListGroupBarriersResponse(_message.Message):
    __slots__ = ["barriers", "header"]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    barriers: _containers.RepeatedCompositeFieldContainer[GroupBarrier]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barriers: _Optional[_Iterable[_Union[GroupBarrier, _Mapping]]] = ...) -> None: ...

class MissingShard(_message.Message):
    __slots__ = ["detail", "node", "reason", "shard", "why"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    detail: str
    node: str
    reason: str
    shard: str
    why: str
    def __init__(self, shard: _Optional[str] = ..., node: _Optional[str] = ..., why: _Optional[str] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...

class RequestBarrierRequest(_message.Message):
    __slots__ = ["checkpoint", "group", "header", "name", "timeout_ms"]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    checkpoint: bool
    group: str
    header: _common_pb2.RequestHeader
    name: str
    timeout_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., group: _Optional[str] = ..., name: _Optional[str] = ..., timeout_ms: _Optional[int] = ..., checkpoint: bool = ...) -> None: ...

class RequestBarrierResponse(_message.Message):
    __slots__ = ["barrier", "header"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    barrier: GroupBarrier
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barrier: _Optional[_Union[GroupBarrier, _Mapping]] = ...) -> None: ...

class WatermarkHolder(_message.Message):
    __slots__ = ["detail", "node", "shard", "unchanged_ms", "why"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_MS_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    detail: str
    node: str
    shard: str
    unchanged_ms: int
    why: str
    def __init__(self, shard: _Optional[str] = ..., node: _Optional[str] = ..., why: _Optional[str] = ..., detail: _Optional[str] = ..., unchanged_ms: _Optional[int] = ...) -> None: ...

class GroupBarrierState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ArrivalsStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
