from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
PHASE_ABSENT: Phase
PHASE_RUNNING: Phase
PHASE_STARTING: Phase
PHASE_STOPPING: Phase
PHASE_UNSPECIFIED: Phase

class Dispatcher(_message.Message):
    __slots__ = ["changefeed", "epoch", "epoch_text", "failures", "held_by", "id", "incarnation", "incarnation_text", "leaving", "load_per_second", "node", "operator", "operator_text", "phase", "phase_at", "phase_ms", "pinned_node", "placed_at", "position", "progress", "schema", "shard", "span", "table", "table_id", "trigger", "waits"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    EPOCH_TEXT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    HELD_BY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_TEXT_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    LOAD_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_TEXT_FIELD_NUMBER: _ClassVar[int]
    PHASE_AT_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    PHASE_MS_FIELD_NUMBER: _ClassVar[int]
    PINNED_NODE_FIELD_NUMBER: _ClassVar[int]
    PLACED_AT_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TABLE_ID_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    epoch: int
    epoch_text: str
    failures: int
    held_by: int
    id: int
    incarnation: int
    incarnation_text: str
    leaving: bool
    load_per_second: int
    node: str
    operator: int
    operator_text: str
    phase: Phase
    phase_at: int
    phase_ms: int
    pinned_node: str
    placed_at: int
    position: _common_pb2.Position
    progress: Progress
    schema: str
    shard: bool
    span: _common_pb2.Span
    table: str
    table_id: int
    trigger: bool
    waits: bool
    def __init__(self, id: _Optional[int] = ..., changefeed: _Optional[str] = ..., schema: _Optional[str] = ..., table: _Optional[str] = ..., table_id: _Optional[int] = ..., span: _Optional[_Union[_common_pb2.Span, _Mapping]] = ..., phase: _Optional[_Union[Phase, str]] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., epoch: _Optional[int] = ..., operator: _Optional[int] = ..., held_by: _Optional[int] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., placed_at: _Optional[int] = ..., phase_at: _Optional[int] = ..., phase_ms: _Optional[int] = ..., failures: _Optional[int] = ..., progress: _Optional[_Union[Progress, _Mapping]] = ..., trigger: bool = ..., waits: bool = ..., leaving: bool = ..., incarnation_text: _Optional[str] = ..., epoch_text: _Optional[str] = ..., operator_text: _Optional[str] = ..., pinned_node: _Optional[str] = ..., shard: bool = ..., load_per_second: _Optional[int] = ...) -> None: ...

class GetDispatcherRequest(_message.Message):
    __slots__ = ["dispatcher", "read"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., dispatcher: _Optional[int] = ...) -> None: ...

class GetDispatcherResponse(_message.Message):
    __slots__ = ["dispatcher", "header"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    dispatcher: Dispatcher
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., dispatcher: _Optional[_Union[Dispatcher, _Mapping]] = ...) -> None: ...

class GetHistoryRequest(_message.Message):
    __slots__ = ["dispatcher", "read"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., dispatcher: _Optional[int] = ...) -> None: ...

class GetHistoryResponse(_message.Message):
    __slots__ = ["dispatcher", "header", "records"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    dispatcher: Dispatcher
    header: _common_pb2.ResponseHeader
    records: _containers.RepeatedCompositeFieldContainer[PlacementRecord]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., records: _Optional[_Iterable[_Union[PlacementRecord, _Mapping]]] = ..., dispatcher: _Optional[_Union[Dispatcher, _Mapping]] = ...) -> None: ...

class ListDispatchersRequest(_message.Message):
    __slots__ = ["changefeed", "include_groups", "node", "page_size", "page_token", "phase", "read", "schema", "table"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    include_groups: bool
    node: str
    page_size: int
    page_token: str
    phase: Phase
    read: _common_pb2.ReadOptions
    schema: str
    table: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., schema: _Optional[str] = ..., table: _Optional[str] = ..., node: _Optional[str] = ..., phase: _Optional[_Union[Phase, str]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_groups: bool = ...) -> None: ...

class ListDispatchersResponse(_message.Message):
    __slots__ = ["dispatchers", "header", "next_page_token"]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    dispatchers: _containers.RepeatedCompositeFieldContainer[Dispatcher]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., dispatchers: _Optional[_Iterable[_Union[Dispatcher, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class PlacementRecord(_message.Message):
    __slots__ = ["detail", "ended_at", "ended_ms", "epoch", "epoch_text", "has_run", "incarnation", "incarnation_text", "node", "placed_at", "position", "ran_ms", "reason", "seq", "wall_ms"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    EPOCH_TEXT_FIELD_NUMBER: _ClassVar[int]
    HAS_RUN_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_TEXT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PLACED_AT_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    RAN_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    WALL_MS_FIELD_NUMBER: _ClassVar[int]
    detail: str
    ended_at: int
    ended_ms: int
    epoch: int
    epoch_text: str
    has_run: bool
    incarnation: int
    incarnation_text: str
    node: str
    placed_at: int
    position: _common_pb2.Position
    ran_ms: int
    reason: str
    seq: int
    wall_ms: int
    def __init__(self, seq: _Optional[int] = ..., epoch: _Optional[int] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., has_run: bool = ..., placed_at: _Optional[int] = ..., ended_at: _Optional[int] = ..., ended_ms: _Optional[int] = ..., wall_ms: _Optional[int] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., epoch_text: _Optional[str] = ..., incarnation_text: _Optional[str] = ..., ran_ms: _Optional[int] = ...) -> None: ...

class Progress(_message.Message):
    __slots__ = ["copied_rows", "copy_eta_ms", "copy_total", "copying", "cursors", "dispatcher", "epoch", "idle", "lag_ms", "long_write", "notes", "position", "rows", "shard_lag_ms", "skip_detail", "skip_reason", "split_key", "stale_since_unix_ms", "stall", "stall_detail", "stall_reason", "state_age_ms"]
    COPIED_ROWS_FIELD_NUMBER: _ClassVar[int]
    COPYING_FIELD_NUMBER: _ClassVar[int]
    COPY_ETA_MS_FIELD_NUMBER: _ClassVar[int]
    COPY_TOTAL_FIELD_NUMBER: _ClassVar[int]
    CURSORS_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    IDLE_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    LONG_WRITE_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SHARD_LAG_MS_FIELD_NUMBER: _ClassVar[int]
    SKIP_DETAIL_FIELD_NUMBER: _ClassVar[int]
    SKIP_REASON_FIELD_NUMBER: _ClassVar[int]
    SPLIT_KEY_FIELD_NUMBER: _ClassVar[int]
    STALE_SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    STALL_DETAIL_FIELD_NUMBER: _ClassVar[int]
    STALL_FIELD_NUMBER: _ClassVar[int]
    STALL_REASON_FIELD_NUMBER: _ClassVar[int]
    STATE_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    copied_rows: int
    copy_eta_ms: int
    copy_total: int
    copying: bool
    cursors: str
    dispatcher: int
    epoch: int
    idle: bool
    lag_ms: int
    long_write: bool
    notes: str
    position: _common_pb2.Position
    rows: int
    shard_lag_ms: int
    skip_detail: str
    skip_reason: str
    split_key: bytes
    stale_since_unix_ms: int
    stall: _common_pb2.ErrorParts
    stall_detail: str
    stall_reason: str
    state_age_ms: int
    def __init__(self, dispatcher: _Optional[int] = ..., epoch: _Optional[int] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., lag_ms: _Optional[int] = ..., rows: _Optional[int] = ..., idle: bool = ..., copying: bool = ..., stall_reason: _Optional[str] = ..., stall_detail: _Optional[str] = ..., state_age_ms: _Optional[int] = ..., split_key: _Optional[bytes] = ..., copied_rows: _Optional[int] = ..., copy_total: _Optional[int] = ..., copy_eta_ms: _Optional[int] = ..., skip_reason: _Optional[str] = ..., skip_detail: _Optional[str] = ..., stale_since_unix_ms: _Optional[int] = ..., stall: _Optional[_Union[_common_pb2.ErrorParts, _Mapping]] = ..., cursors: _Optional[str] = ..., shard_lag_ms: _Optional[int] = ..., long_write: bool = ..., notes: _Optional[str] = ...) -> None: ...

class Phase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
