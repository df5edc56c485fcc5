from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import overview_pb2 as _overview_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from weir.v1 import verifications_pb2 as _verifications_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

CHANGEFEED_STATUS_CREATING: ChangefeedStatus
CHANGEFEED_STATUS_FAILED: ChangefeedStatus
CHANGEFEED_STATUS_PAUSED: ChangefeedStatus
CHANGEFEED_STATUS_REMOVING: ChangefeedStatus
CHANGEFEED_STATUS_RUNNING: ChangefeedStatus
CHANGEFEED_STATUS_UNSPECIFIED: ChangefeedStatus
DESCRIPTOR: _descriptor.FileDescriptor
HEALTH_STATE_COPYING: HealthState
HEALTH_STATE_DEGRADED: HealthState
HEALTH_STATE_OK: HealthState
HEALTH_STATE_RETRYING: HealthState
HEALTH_STATE_STOPPED: HealthState
HEALTH_STATE_UNSPECIFIED: HealthState
NEW_TABLES_ADD: NewTables
NEW_TABLES_IGNORE: NewTables
NEW_TABLES_UNSPECIFIED: NewTables

class Changefeed(_message.Message):
    __slots__ = ["absent", "barriers", "created_at", "detail", "dispatchers", "failed_by", "health", "hold", "id", "lag_threshold_ms", "name", "patterns", "placement", "reason", "run", "sink", "sink_fenced", "sink_max_write_ms", "source", "start", "status", "status_at", "status_by", "sync_point_every", "tables", "trigger", "verification", "watermark", "watermark_at"]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    FAILED_BY_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    HOLD_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LAG_THRESHOLD_MS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SINK_FENCED_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SINK_MAX_WRITE_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    STATUS_AT_FIELD_NUMBER: _ClassVar[int]
    STATUS_BY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    SYNC_POINT_EVERY_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_AT_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    absent: int
    barriers: int
    created_at: int
    detail: str
    dispatchers: int
    failed_by: int
    health: ChangefeedHealth
    hold: WatermarkHold
    id: int
    lag_threshold_ms: int
    name: str
    patterns: _tables_pb2.TablePatterns
    placement: PlacementRules
    reason: str
    run: int
    sink: str
    sink_fenced: bool
    sink_max_write_ms: int
    source: str
    start: _common_pb2.Position
    status: ChangefeedStatus
    status_at: int
    status_by: str
    sync_point_every: int
    tables: int
    trigger: int
    verification: _verifications_pb2.VerificationStatus
    watermark: _common_pb2.Position
    watermark_at: int
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., status: _Optional[_Union[ChangefeedStatus, str]] = ..., source: _Optional[str] = ..., sink: _Optional[str] = ..., sink_fenced: bool = ..., sink_max_write_ms: _Optional[int] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., run: _Optional[int] = ..., created_at: _Optional[int] = ..., tables: _Optional[int] = ..., dispatchers: _Optional[int] = ..., absent: _Optional[int] = ..., sync_point_every: _Optional[int] = ..., trigger: _Optional[int] = ..., watermark: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., watermark_at: _Optional[int] = ..., status_at: _Optional[int] = ..., status_by: _Optional[str] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., failed_by: _Optional[int] = ..., hold: _Optional[_Union[WatermarkHold, _Mapping]] = ..., barriers: _Optional[int] = ..., health: _Optional[_Union[ChangefeedHealth, _Mapping]] = ..., patterns: _Optional[_Union[_tables_pb2.TablePatterns, _Mapping]] = ..., verification: _Optional[_Union[_verifications_pb2.VerificationStatus, _Mapping]] = ..., placement: _Optional[_Union[PlacementRules, _Mapping]] = ..., lag_threshold_ms: _Optional[int] = ...) -> None: ...

class ChangefeedHealth(_message.Message):
    __slots__ = ["concerns", "copies", "copy_count", "detail", "differing_count", "lag_ms", "lagging", "reason", "rows_per_second", "since_unix_ms", "skipped_count", "skipped_tables", "source", "state", "suspect_nodes"]
    CONCERNS_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    COPY_COUNT_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DIFFERING_COUNT_FIELD_NUMBER: _ClassVar[int]
    LAGGING_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_COUNT_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_TABLES_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_NODES_FIELD_NUMBER: _ClassVar[int]
    concerns: _containers.RepeatedCompositeFieldContainer[_overview_pb2.Concern]
    copies: _containers.RepeatedCompositeFieldContainer[TableCopy]
    copy_count: int
    detail: str
    differing_count: int
    lag_ms: int
    lagging: bool
    reason: str
    rows_per_second: int
    since_unix_ms: int
    skipped_count: int
    skipped_tables: _containers.RepeatedCompositeFieldContainer[SkippedTable]
    source: SourceStatus
    state: HealthState
    suspect_nodes: _containers.RepeatedCompositeFieldContainer[SuspectNode]
    def __init__(self, state: _Optional[_Union[HealthState, str]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., since_unix_ms: _Optional[int] = ..., lag_ms: _Optional[int] = ..., skipped_tables: _Optional[_Iterable[_Union[SkippedTable, _Mapping]]] = ..., copies: _Optional[_Iterable[_Union[TableCopy, _Mapping]]] = ..., skipped_count: _Optional[int] = ..., copy_count: _Optional[int] = ..., rows_per_second: _Optional[int] = ..., source: _Optional[_Union[SourceStatus, _Mapping]] = ..., differing_count: _Optional[int] = ..., suspect_nodes: _Optional[_Iterable[_Union[SuspectNode, _Mapping]]] = ..., concerns: _Optional[_Iterable[_Union[_overview_pb2.Concern, _Mapping]]] = ..., lagging: bool = ...) -> None: ...

class CheckChangefeedRequest(_message.Message):
    __slots__ = ["create", "name", "read"]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    create: CreateChangefeedRequest
    name: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ..., create: _Optional[_Union[CreateChangefeedRequest, _Mapping]] = ...) -> None: ...

class CheckChangefeedResponse(_message.Message):
    __slots__ = ["header", "problems"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    problems: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., problems: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class CreateChangefeedRequest(_message.Message):
    __slots__ = ["exclude", "existing_rows", "header", "name", "new_tables", "patterns", "placement", "sink", "sink_fenced", "sink_max_write_ms", "source", "start", "start_mode", "sync_point_every", "tables", "validation"]
    EXCLUDE_FIELD_NUMBER: _ClassVar[int]
    EXISTING_ROWS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NEW_TABLES_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    SINK_FENCED_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SINK_MAX_WRITE_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    START_MODE_FIELD_NUMBER: _ClassVar[int]
    SYNC_POINT_EVERY_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_FIELD_NUMBER: _ClassVar[int]
    exclude: _containers.RepeatedScalarFieldContainer[str]
    existing_rows: _tables_pb2.ExistingRows
    header: _common_pb2.RequestHeader
    name: str
    new_tables: NewTables
    patterns: _tables_pb2.TablePatterns
    placement: PlacementRules
    sink: str
    sink_fenced: bool
    sink_max_write_ms: int
    source: str
    start: _common_pb2.Position
    start_mode: _tables_pb2.StartMode
    sync_point_every: int
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    validation: _tables_pb2.Validation
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., source: _Optional[str] = ..., sink: _Optional[str] = ..., sink_fenced: bool = ..., sink_max_write_ms: _Optional[int] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ..., sync_point_every: _Optional[int] = ..., validation: _Optional[_Union[_tables_pb2.Validation, str]] = ..., start_mode: _Optional[_Union[_tables_pb2.StartMode, str]] = ..., existing_rows: _Optional[_Union[_tables_pb2.ExistingRows, str]] = ..., new_tables: _Optional[_Union[NewTables, str]] = ..., exclude: _Optional[_Iterable[str]] = ..., patterns: _Optional[_Union[_tables_pb2.TablePatterns, _Mapping]] = ..., placement: _Optional[_Union[PlacementRules, _Mapping]] = ...) -> None: ...

class CreateChangefeedResponse(_message.Message):
    __slots__ = ["changefeed_id", "header", "plugin", "warnings"]
    CHANGEFEED_ID_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    changefeed_id: int
    header: _common_pb2.ResponseHeader
    plugin: str
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., changefeed_id: _Optional[int] = ..., plugin: _Optional[str] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class GetChangefeedRequest(_message.Message):
    __slots__ = ["name", "read"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    name: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class GetChangefeedResponse(_message.Message):
    __slots__ = ["changefeed", "header"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    changefeed: Changefeed
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., changefeed: _Optional[_Union[Changefeed, _Mapping]] = ...) -> None: ...

class ListChangefeedsRequest(_message.Message):
    __slots__ = ["page_size", "page_token", "read"]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListChangefeedsResponse(_message.Message):
    __slots__ = ["changefeeds", "header", "next_page_token"]
    CHANGEFEEDS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    changefeeds: _containers.RepeatedCompositeFieldContainer[Changefeed]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., changefeeds: _Optional[_Iterable[_Union[Changefeed, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class MigrateChangefeedRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class MigrateChangefeedResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class PauseChangefeedRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class PauseChangefeedResponse(_message.Message):
    __slots__ = ["header", "stopping"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STOPPING_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    stopping: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., stopping: _Optional[int] = ...) -> None: ...

class PlacementRules(_message.Message):
    __slots__ = ["require", "spread_by"]
    class RequireEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    REQUIRE_FIELD_NUMBER: _ClassVar[int]
    SPREAD_BY_FIELD_NUMBER: _ClassVar[int]
    require: _containers.ScalarMap[str, str]
    spread_by: str
    def __init__(self, require: _Optional[_Mapping[str, str]] = ..., spread_by: _Optional[str] = ...) -> None: ...

class RemoveChangefeedRequest(_message.Message):
    __slots__ = ["expect_id", "header", "keep_slot", "name"]
    EXPECT_ID_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    KEEP_SLOT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    expect_id: int
    header: _common_pb2.RequestHeader
    keep_slot: bool
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., keep_slot: bool = ..., expect_id: _Optional[int] = ...) -> None: ...

class RemoveChangefeedResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class ResumeChangefeedRequest(_message.Message):
    __slots__ = ["force", "header", "name", "recopy", "validate"]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RECOPY_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_FIELD_NUMBER: _ClassVar[int]
    force: bool
    header: _common_pb2.RequestHeader
    name: str
    recopy: bool
    validate: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., force: bool = ..., validate: bool = ..., recopy: bool = ..., **kwargs) -> None: ...

class ResumeChangefeedResponse(_message.Message):
    __slots__ = ["header", "run", "warnings"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    run: int
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., run: _Optional[int] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class SkippedTable(_message.Message):
    __slots__ = ["detail", "reason", "table"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    detail: str
    reason: str
    table: _tables_pb2.TableRef
    def __init__(self, table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...

class SourceFinding(_message.Message):
    __slots__ = ["command", "detail", "next_step", "reason", "severity", "since_unix_ms"]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    command: str
    detail: str
    next_step: str
    reason: str
    severity: _overview_pb2.Severity
    since_unix_ms: int
    def __init__(self, severity: _Optional[_Union[_overview_pb2.Severity, str]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., next_step: _Optional[str] = ..., command: _Optional[str] = ..., since_unix_ms: _Optional[int] = ...) -> None: ...

class SourceStatus(_message.Message):
    __slots__ = ["confirmed_lsn", "findings", "observed_unix_ms", "retained_bytes", "safe_wal_bytes", "slot", "stale", "wal_status"]
    CONFIRMED_LSN_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    OBSERVED_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    RETAINED_BYTES_FIELD_NUMBER: _ClassVar[int]
    SAFE_WAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    WAL_STATUS_FIELD_NUMBER: _ClassVar[int]
    confirmed_lsn: int
    findings: _containers.RepeatedCompositeFieldContainer[SourceFinding]
    observed_unix_ms: int
    retained_bytes: int
    safe_wal_bytes: int
    slot: str
    stale: bool
    wal_status: str
    def __init__(self, slot: _Optional[str] = ..., wal_status: _Optional[str] = ..., confirmed_lsn: _Optional[int] = ..., retained_bytes: _Optional[int] = ..., safe_wal_bytes: _Optional[int] = ..., findings: _Optional[_Iterable[_Union[SourceFinding, _Mapping]]] = ..., observed_unix_ms: _Optional[int] = ..., stale: bool = ...) -> None: ...

class SuspectNode(_message.Message):
    __slots__ = ["detail", "next_step", "node", "reason", "since_unix_ms"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    detail: str
    next_step: str
    node: str
    reason: str
    since_unix_ms: int
    def __init__(self, node: _Optional[str] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., since_unix_ms: _Optional[int] = ..., next_step: _Optional[str] = ...) -> None: ...

class TableCopy(_message.Message):
    __slots__ = ["eta_ms", "rows", "stale_since_unix_ms", "table", "total"]
    ETA_MS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    STALE_SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    eta_ms: int
    rows: int
    stale_since_unix_ms: int
    table: _tables_pb2.TableRef
    total: int
    def __init__(self, table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., rows: _Optional[int] = ..., total: _Optional[int] = ..., eta_ms: _Optional[int] = ..., stale_since_unix_ms: _Optional[int] = ...) -> None: ...

class UpdateChangefeedRequest(_message.Message):
    __slots__ = ["header", "name", "sink", "source", "sync_point_every", "validate"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SYNC_POINT_EVERY_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    sink: str
    source: str
    sync_point_every: int
    validate: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., source: _Optional[str] = ..., sync_point_every: _Optional[int] = ..., validate: bool = ..., sink: _Optional[str] = ...) -> None: ...

class UpdateChangefeedResponse(_message.Message):
    __slots__ = ["header", "warnings"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class WatermarkHold(_message.Message):
    __slots__ = ["at", "barrier", "dispatcher", "incarnation", "node", "operator", "text"]
    AT_FIELD_NUMBER: _ClassVar[int]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    barrier: _common_pb2.Position
    dispatcher: int
    incarnation: int
    node: str
    operator: int
    text: str
    def __init__(self, at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., dispatcher: _Optional[int] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., operator: _Optional[int] = ..., barrier: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., text: _Optional[str] = ...) -> None: ...

class ChangefeedStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class HealthState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class NewTables(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
