from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import dispatchers_pb2 as _dispatchers_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

BARRIER_DECISION_SKIP: BarrierDecision
BARRIER_DECISION_UNSPECIFIED: BarrierDecision
BARRIER_DECISION_WRITE_AGAIN: BarrierDecision
BARRIER_DECISION_WRITTEN: BarrierDecision
BARRIER_RESULT_SKIPPED: BarrierResult
BARRIER_RESULT_UNSPECIFIED: BarrierResult
BARRIER_RESULT_VOID: BarrierResult
BARRIER_RESULT_WRITTEN: BarrierResult
BARRIER_STATUS_COLLECTING: BarrierStatus
BARRIER_STATUS_ENDED: BarrierStatus
BARRIER_STATUS_NEEDS_DECISION: BarrierStatus
BARRIER_STATUS_PASSING: BarrierStatus
BARRIER_STATUS_UNSPECIFIED: BarrierStatus
BARRIER_STATUS_WRITING: BarrierStatus
DESCRIPTOR: _descriptor.FileDescriptor
INFLUENCE_ALL: Influence
INFLUENCE_SCHEMA: Influence
INFLUENCE_TABLES: Influence
INFLUENCE_UNSPECIFIED: Influence

class Arrival(_message.Message):
    __slots__ = ["count", "server_runs", "shard", "token", "value"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    SERVER_RUNS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    count: int
    server_runs: str
    shard: str
    token: int
    value: str
    def __init__(self, shard: _Optional[str] = ..., count: _Optional[int] = ..., value: _Optional[str] = ..., token: _Optional[int] = ..., server_runs: _Optional[str] = ...) -> None: ...

class Barrier(_message.Message):
    __slots__ = ["at", "behind", "changefeed", "changefeed_id", "deadline_ms", "ended_at", "granted_at", "members", "missing", "missing_more", "not_begun", "notes", "opened_at", "opened_by", "opened_ms", "opened_unix_ms", "permission", "record", "result", "run", "spec", "status", "stuck_at", "trigger_said", "unknown", "unpassed", "waits_for", "writer", "writer_epoch", "writer_incarnation", "writer_node", "written_at"]
    AT_FIELD_NUMBER: _ClassVar[int]
    BEHIND_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_ID_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    GRANTED_AT_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    MISSING_MORE_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    NOT_BEGUN_FIELD_NUMBER: _ClassVar[int]
    OPENED_AT_FIELD_NUMBER: _ClassVar[int]
    OPENED_BY_FIELD_NUMBER: _ClassVar[int]
    OPENED_MS_FIELD_NUMBER: _ClassVar[int]
    OPENED_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    STUCK_AT_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_SAID_FIELD_NUMBER: _ClassVar[int]
    UNKNOWN_FIELD_NUMBER: _ClassVar[int]
    UNPASSED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    WRITER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    WRITER_FIELD_NUMBER: _ClassVar[int]
    WRITER_INCARNATION_FIELD_NUMBER: _ClassVar[int]
    WRITER_NODE_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_AT_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    behind: int
    changefeed: str
    changefeed_id: int
    deadline_ms: int
    ended_at: int
    granted_at: int
    members: int
    missing: _containers.RepeatedCompositeFieldContainer[BarrierMissing]
    missing_more: bool
    not_begun: bool
    notes: str
    opened_at: int
    opened_by: int
    opened_ms: int
    opened_unix_ms: int
    permission: int
    record: BarrierRecord
    result: BarrierResult
    run: int
    spec: BarrierSpec
    status: BarrierStatus
    stuck_at: int
    trigger_said: bool
    unknown: bool
    unpassed: int
    waits_for: str
    writer: int
    writer_epoch: int
    writer_incarnation: int
    writer_node: str
    written_at: int
    def __init__(self, changefeed: _Optional[str] = ..., changefeed_id: _Optional[int] = ..., run: _Optional[int] = ..., at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., spec: _Optional[_Union[BarrierSpec, _Mapping]] = ..., status: _Optional[_Union[BarrierStatus, str]] = ..., result: _Optional[_Union[BarrierResult, str]] = ..., trigger_said: bool = ..., permission: _Optional[int] = ..., writer: _Optional[int] = ..., writer_epoch: _Optional[int] = ..., writer_node: _Optional[str] = ..., writer_incarnation: _Optional[int] = ..., not_begun: bool = ..., unknown: bool = ..., opened_at: _Optional[int] = ..., granted_at: _Optional[int] = ..., written_at: _Optional[int] = ..., ended_at: _Optional[int] = ..., opened_ms: _Optional[int] = ..., opened_by: _Optional[int] = ..., deadline_ms: _Optional[int] = ..., stuck_at: _Optional[int] = ..., notes: _Optional[str] = ..., members: _Optional[int] = ..., behind: _Optional[int] = ..., unpassed: _Optional[int] = ..., missing: _Optional[_Iterable[_Union[BarrierMissing, _Mapping]]] = ..., missing_more: bool = ..., waits_for: _Optional[str] = ..., record: _Optional[_Union[BarrierRecord, _Mapping]] = ..., opened_unix_ms: _Optional[int] = ...) -> None: ...

class BarrierMissing(_message.Message):
    __slots__ = ["dispatcher", "epoch", "incarnation", "node", "operator", "phase", "position", "schema", "span", "table", "trigger"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    epoch: int
    incarnation: int
    node: str
    operator: int
    phase: _dispatchers_pb2.Phase
    position: _common_pb2.Position
    schema: str
    span: _common_pb2.Span
    table: str
    trigger: bool
    def __init__(self, dispatcher: _Optional[int] = ..., schema: _Optional[str] = ..., table: _Optional[str] = ..., trigger: bool = ..., span: _Optional[_Union[_common_pb2.Span, _Mapping]] = ..., phase: _Optional[_Union[_dispatchers_pb2.Phase, str]] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., epoch: _Optional[int] = ..., operator: _Optional[int] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class BarrierRecord(_message.Message):
    __slots__ = ["incomplete", "reports"]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    incomplete: str
    reports: _containers.RepeatedCompositeFieldContainer[CountedReport]
    def __init__(self, reports: _Optional[_Iterable[_Union[CountedReport, _Mapping]]] = ..., incomplete: _Optional[str] = ...) -> None: ...

class BarrierSpec(_message.Message):
    __slots__ = ["add", "drop", "influence", "rename", "schema", "statement", "tables", "trigger"]
    ADD_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    INFLUENCE_FIELD_NUMBER: _ClassVar[int]
    RENAME_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    STATEMENT_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    add: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    drop: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    influence: Influence
    rename: _containers.RepeatedCompositeFieldContainer[TableRename]
    schema: str
    statement: str
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    trigger: bool
    def __init__(self, influence: _Optional[_Union[Influence, str]] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., schema: _Optional[str] = ..., drop: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., add: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ..., rename: _Optional[_Iterable[_Union[TableRename, _Mapping]]] = ..., trigger: bool = ..., statement: _Optional[str] = ...) -> None: ...

class CountedReport(_message.Message):
    __slots__ = ["at", "dispatcher", "dropped_at", "node", "table", "token"]
    AT_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    DROPPED_AT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    at: int
    dispatcher: int
    dropped_at: int
    node: str
    table: str
    token: int
    def __init__(self, dispatcher: _Optional[int] = ..., table: _Optional[str] = ..., node: _Optional[str] = ..., token: _Optional[int] = ..., at: _Optional[int] = ..., dropped_at: _Optional[int] = ...) -> None: ...

class DecideBarrierRequest(_message.Message):
    __slots__ = ["at", "changefeed", "decision", "header", "permission", "run"]
    AT_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DECISION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    changefeed: str
    decision: BarrierDecision
    header: _common_pb2.RequestHeader
    permission: int
    run: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., run: _Optional[int] = ..., at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., permission: _Optional[int] = ..., decision: _Optional[_Union[BarrierDecision, str]] = ...) -> None: ...

class DecideBarrierResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class GetBarrierRequest(_message.Message):
    __slots__ = ["at", "changefeed", "missing", "read", "record", "run"]
    AT_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    changefeed: str
    missing: int
    read: _common_pb2.ReadOptions
    record: bool
    run: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., run: _Optional[int] = ..., at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., missing: _Optional[int] = ..., record: bool = ...) -> None: ...

class GetBarrierResponse(_message.Message):
    __slots__ = ["barrier", "header"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    barrier: Barrier
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barrier: _Optional[_Union[Barrier, _Mapping]] = ...) -> None: ...

class ListBarriersRequest(_message.Message):
    __slots__ = ["changefeed", "ended", "page_size", "page_token", "read"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    ended: bool
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., ended: bool = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListBarriersResponse(_message.Message):
    __slots__ = ["barriers", "header", "next_page_token"]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    barriers: _containers.RepeatedCompositeFieldContainer[Barrier]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., barriers: _Optional[_Iterable[_Union[Barrier, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class TableRename(_message.Message):
    __slots__ = ["to"]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    to: _tables_pb2.TableRef
    def __init__(self, to: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., **kwargs) -> None: ...

class Influence(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class BarrierStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class BarrierResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class BarrierDecision(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
