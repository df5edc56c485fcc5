from weir.v1 import changefeeds_pb2 as _changefeeds_pb2
from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import reconciliation_pb2 as _reconciliation_pb2
from weir.v1 import sinks_pb2 as _sinks_pb2
from weir.v1 import sources_pb2 as _sources_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from weir.v1 import verifications_pb2 as _verifications_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
PREFLIGHT_PURPOSE_ADD_TABLES: PreflightPurpose
PREFLIGHT_PURPOSE_CREATE: PreflightPurpose
PREFLIGHT_PURPOSE_REPLACE_SINK: PreflightPurpose
PREFLIGHT_PURPOSE_REVIEW: PreflightPurpose
PREFLIGHT_PURPOSE_UNSPECIFIED: PreflightPurpose
PREFLIGHT_PURPOSE_UPDATE: PreflightPurpose
TASK_KIND_CHECK_ACCESS: TaskKind
TASK_KIND_CHECK_POSITION: TaskKind
TASK_KIND_CHECK_SOURCE: TaskKind
TASK_KIND_CLEAN_SINK: TaskKind
TASK_KIND_COMPARE_TABLE: TaskKind
TASK_KIND_COPY_TABLES: TaskKind
TASK_KIND_CREATE_SLOT: TaskKind
TASK_KIND_DROP_SLOT: TaskKind
TASK_KIND_FIND_MISSED_TABLES: TaskKind
TASK_KIND_INSPECT_SOURCE: TaskKind
TASK_KIND_INSTALL_TRIGGER: TaskKind
TASK_KIND_LIST_BLOCKERS: TaskKind
TASK_KIND_LIST_LEFTOVERS: TaskKind
TASK_KIND_LIST_SLOTS: TaskKind
TASK_KIND_LIST_TABLES: TaskKind
TASK_KIND_MIGRATE_SLOT: TaskKind
TASK_KIND_PLAN_TABLES: TaskKind
TASK_KIND_PREFLIGHT: TaskKind
TASK_KIND_PREPARE_TABLES: TaskKind
TASK_KIND_RECONCILE_TABLES: TaskKind
TASK_KIND_REPAIR_TABLES: TaskKind
TASK_KIND_SOURCE_POSITION: TaskKind
TASK_KIND_UNINSTALL_TRIGGER: TaskKind
TASK_KIND_UNSPECIFIED: TaskKind

class ConfirmTaskRequest(_message.Message):
    __slots__ = ["node", "task"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    node: str
    task: str
    def __init__(self, node: _Optional[str] = ..., task: _Optional[str] = ...) -> None: ...

class ConfirmTaskResponse(_message.Message):
    __slots__ = ["current"]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    current: bool
    def __init__(self, current: bool = ...) -> None: ...

class FinishTaskRequest(_message.Message):
    __slots__ = ["node", "result", "task"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    TASK_FIELD_NUMBER: _ClassVar[int]
    node: str
    result: TaskResult
    task: str
    def __init__(self, node: _Optional[str] = ..., task: _Optional[str] = ..., result: _Optional[_Union[TaskResult, _Mapping]] = ...) -> None: ...

class FinishTaskResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Inspection(_message.Message):
    __slots__ = ["idle", "known_anchor", "running", "slot", "source", "streaming", "watermark"]
    IDLE_FIELD_NUMBER: _ClassVar[int]
    KNOWN_ANCHOR_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    STREAMING_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    idle: bool
    known_anchor: int
    running: bool
    slot: str
    source: str
    streaming: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    watermark: _common_pb2.Position
    def __init__(self, source: _Optional[str] = ..., slot: _Optional[str] = ..., running: bool = ..., watermark: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., streaming: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., known_anchor: _Optional[int] = ..., idle: bool = ...) -> None: ...

class JoinedTable(_message.Message):
    __slots__ = ["start", "table"]
    START_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    start: _common_pb2.Position
    table: _tables_pb2.TableRef
    def __init__(self, table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class OtherChangefeed(_message.Message):
    __slots__ = ["creating", "dispatchers", "name", "packed_agents", "patterns", "sink", "slot", "source", "tables"]
    CREATING_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PACKED_AGENTS_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    creating: bool
    dispatchers: int
    name: str
    packed_agents: int
    patterns: _tables_pb2.TablePatterns
    sink: str
    slot: str
    source: str
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    def __init__(self, name: _Optional[str] = ..., source: _Optional[str] = ..., sink: _Optional[str] = ..., slot: _Optional[str] = ..., dispatchers: _Optional[int] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., creating: bool = ..., patterns: _Optional[_Union[_tables_pb2.TablePatterns, _Mapping]] = ..., packed_agents: _Optional[int] = ...) -> None: ...

class PollTasksRequest(_message.Message):
    __slots__ = ["capabilities", "checks_access", "incarnation", "inspects_sources", "node", "running"]
    CAPABILITIES_FIELD_NUMBER: _ClassVar[int]
    CHECKS_ACCESS_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    INSPECTS_SOURCES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    capabilities: _containers.RepeatedScalarFieldContainer[str]
    checks_access: bool
    incarnation: int
    inspects_sources: bool
    node: str
    running: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., incarnation: _Optional[int] = ..., running: _Optional[_Iterable[str]] = ..., inspects_sources: bool = ..., checks_access: bool = ..., capabilities: _Optional[_Iterable[str]] = ...) -> None: ...

class PollTasksResponse(_message.Message):
    __slots__ = ["cancel", "start"]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    cancel: _containers.RepeatedScalarFieldContainer[str]
    start: _containers.RepeatedCompositeFieldContainer[Task]
    def __init__(self, start: _Optional[_Iterable[_Union[Task, _Mapping]]] = ..., cancel: _Optional[_Iterable[str]] = ...) -> None: ...

class Preflight(_message.Message):
    __slots__ = ["agents", "dispatchers", "others", "packed_agents", "packs", "patterns", "purpose", "run", "slot", "written"]
    AGENTS_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    PACKED_AGENTS_FIELD_NUMBER: _ClassVar[int]
    PACKS_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    PURPOSE_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    agents: int
    dispatchers: int
    others: _containers.RepeatedCompositeFieldContainer[OtherChangefeed]
    packed_agents: int
    packs: bool
    patterns: _tables_pb2.TablePatterns
    purpose: PreflightPurpose
    run: int
    slot: str
    written: _containers.RepeatedCompositeFieldContainer[WrittenSpan]
    def __init__(self, purpose: _Optional[_Union[PreflightPurpose, str]] = ..., slot: _Optional[str] = ..., agents: _Optional[int] = ..., dispatchers: _Optional[int] = ..., others: _Optional[_Iterable[_Union[OtherChangefeed, _Mapping]]] = ..., run: _Optional[int] = ..., written: _Optional[_Iterable[_Union[WrittenSpan, _Mapping]]] = ..., patterns: _Optional[_Union[_tables_pb2.TablePatterns, _Mapping]] = ..., packs: bool = ..., packed_agents: _Optional[int] = ...) -> None: ...

class Slice(_message.Message):
    __slots__ = ["cursor", "patience_ms", "repair", "scan_ms"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    PATIENCE_MS_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    SCAN_MS_FIELD_NUMBER: _ClassVar[int]
    cursor: bytes
    patience_ms: int
    repair: bool
    scan_ms: int
    def __init__(self, cursor: _Optional[bytes] = ..., scan_ms: _Optional[int] = ..., patience_ms: _Optional[int] = ..., repair: bool = ...) -> None: ...

class SliceResult(_message.Message):
    __slots__ = ["cursor", "found", "recounts_extra", "restarted", "temporary"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    FOUND_FIELD_NUMBER: _ClassVar[int]
    RECOUNTS_EXTRA_FIELD_NUMBER: _ClassVar[int]
    RESTARTED_FIELD_NUMBER: _ClassVar[int]
    TEMPORARY_FIELD_NUMBER: _ClassVar[int]
    cursor: bytes
    found: _verifications_pb2.TableVerification
    recounts_extra: bool
    restarted: bool
    temporary: bool
    def __init__(self, found: _Optional[_Union[_verifications_pb2.TableVerification, _Mapping]] = ..., temporary: bool = ..., cursor: _Optional[bytes] = ..., restarted: bool = ..., recounts_extra: bool = ...) -> None: ...

class Task(_message.Message):
    __slots__ = ["changefeed", "cluster", "exclude", "existing", "existing_rows", "id", "inspections", "joined", "kind", "pgoutput", "preflight", "reconciliation", "repairs", "run", "sink", "slice", "slot", "source", "start", "start_mode", "tables", "validation"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    EXCLUDE_FIELD_NUMBER: _ClassVar[int]
    EXISTING_FIELD_NUMBER: _ClassVar[int]
    EXISTING_ROWS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    INSPECTIONS_FIELD_NUMBER: _ClassVar[int]
    JOINED_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    PGOUTPUT_FIELD_NUMBER: _ClassVar[int]
    PREFLIGHT_FIELD_NUMBER: _ClassVar[int]
    RECONCILIATION_FIELD_NUMBER: _ClassVar[int]
    REPAIRS_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SLICE_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    START_MODE_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    cluster: str
    exclude: _containers.RepeatedScalarFieldContainer[str]
    existing: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    existing_rows: _tables_pb2.ExistingRows
    id: str
    inspections: _containers.RepeatedCompositeFieldContainer[Inspection]
    joined: _containers.RepeatedCompositeFieldContainer[JoinedTable]
    kind: TaskKind
    pgoutput: bool
    preflight: Preflight
    reconciliation: _reconciliation_pb2.Reconciliation
    repairs: _containers.RepeatedCompositeFieldContainer[_reconciliation_pb2.CatalogDifference]
    run: int
    sink: str
    slice: Slice
    slot: str
    source: str
    start: _common_pb2.Position
    start_mode: _tables_pb2.StartMode
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    validation: _tables_pb2.Validation
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[_Union[TaskKind, str]] = ..., source: _Optional[str] = ..., sink: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ..., existing: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., validation: _Optional[_Union[_tables_pb2.Validation, str]] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., start_mode: _Optional[_Union[_tables_pb2.StartMode, str]] = ..., slot: _Optional[str] = ..., cluster: _Optional[str] = ..., changefeed: _Optional[str] = ..., existing_rows: _Optional[_Union[_tables_pb2.ExistingRows, str]] = ..., exclude: _Optional[_Iterable[str]] = ..., pgoutput: bool = ..., preflight: _Optional[_Union[Preflight, _Mapping]] = ..., joined: _Optional[_Iterable[_Union[JoinedTable, _Mapping]]] = ..., inspections: _Optional[_Iterable[_Union[Inspection, _Mapping]]] = ..., run: _Optional[int] = ..., slice: _Optional[_Union[Slice, _Mapping]] = ..., reconciliation: _Optional[_Union[_reconciliation_pb2.Reconciliation, _Mapping]] = ..., repairs: _Optional[_Iterable[_Union[_reconciliation_pb2.CatalogDifference, _Mapping]]] = ...) -> None: ...

class TaskFailure(_message.Message):
    __slots__ = ["denied", "detail", "final", "parts", "problems", "reason"]
    DENIED_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    FINAL_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    denied: bool
    detail: str
    final: bool
    parts: _common_pb2.ErrorParts
    problems: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    reason: str
    def __init__(self, reason: _Optional[str] = ..., detail: _Optional[str] = ..., final: bool = ..., denied: bool = ..., problems: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ..., parts: _Optional[_Union[_common_pb2.ErrorParts, _Mapping]] = ...) -> None: ...

class TaskResult(_message.Message):
    __slots__ = ["blockers", "failure", "has_sink_file", "leftovers", "plugin", "reconciliation", "slice", "slots", "source_tables", "sources", "start", "tables", "warnings"]
    BLOCKERS_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    HAS_SINK_FILE_FIELD_NUMBER: _ClassVar[int]
    LEFTOVERS_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    RECONCILIATION_FIELD_NUMBER: _ClassVar[int]
    SLICE_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    SOURCE_TABLES_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    blockers: _containers.RepeatedScalarFieldContainer[str]
    failure: TaskFailure
    has_sink_file: bool
    leftovers: _sinks_pb2.Leftovers
    plugin: str
    reconciliation: _reconciliation_pb2.ReconciliationResult
    slice: SliceResult
    slots: _containers.RepeatedCompositeFieldContainer[_sources_pb2.Slot]
    source_tables: _containers.RepeatedCompositeFieldContainer[_sources_pb2.SourceTable]
    sources: _containers.RepeatedCompositeFieldContainer[_changefeeds_pb2.SourceStatus]
    start: _common_pb2.Position
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, failure: _Optional[_Union[TaskFailure, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., source_tables: _Optional[_Iterable[_Union[_sources_pb2.SourceTable, _Mapping]]] = ..., slots: _Optional[_Iterable[_Union[_sources_pb2.Slot, _Mapping]]] = ..., plugin: _Optional[str] = ..., blockers: _Optional[_Iterable[str]] = ..., leftovers: _Optional[_Union[_sinks_pb2.Leftovers, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ..., sources: _Optional[_Iterable[_Union[_changefeeds_pb2.SourceStatus, _Mapping]]] = ..., slice: _Optional[_Union[SliceResult, _Mapping]] = ..., has_sink_file: bool = ..., reconciliation: _Optional[_Union[_reconciliation_pb2.ReconciliationResult, _Mapping]] = ...) -> None: ...

class WrittenSpan(_message.Message):
    __slots__ = ["position", "span", "table"]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    position: _common_pb2.Position
    span: _common_pb2.Span
    table: _tables_pb2.TableRef
    def __init__(self, table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., span: _Optional[_Union[_common_pb2.Span, _Mapping]] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class TaskKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class PreflightPurpose(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
