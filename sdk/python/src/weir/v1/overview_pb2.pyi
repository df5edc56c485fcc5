from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import nodes_pb2 as _nodes_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
SEVERITY_ACTION_REQUIRED: Severity
SEVERITY_UNSPECIFIED: Severity
SEVERITY_WARNING: Severity

class Concern(_message.Message):
    __slots__ = ["barrier", "cause", "changefeed", "command", "detail", "dispatcher", "group", "index", "next_step", "node", "operator", "reason", "server", "severity", "shard", "since_unix_ms", "statement", "subject", "summary", "table"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    STATEMENT_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    barrier: _common_pb2.Position
    cause: str
    changefeed: str
    command: str
    detail: str
    dispatcher: int
    group: str
    index: int
    next_step: str
    node: str
    operator: int
    reason: str
    server: str
    severity: Severity
    shard: str
    since_unix_ms: int
    statement: str
    subject: str
    summary: str
    table: _tables_pb2.TableRef
    def __init__(self, severity: _Optional[_Union[Severity, str]] = ..., reason: _Optional[str] = ..., subject: _Optional[str] = ..., detail: _Optional[str] = ..., since_unix_ms: _Optional[int] = ..., index: _Optional[int] = ..., next_step: _Optional[str] = ..., command: _Optional[str] = ..., statement: _Optional[str] = ..., server: _Optional[str] = ..., node: _Optional[str] = ..., changefeed: _Optional[str] = ..., table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., dispatcher: _Optional[int] = ..., operator: _Optional[int] = ..., barrier: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., group: _Optional[str] = ..., summary: _Optional[str] = ..., cause: _Optional[str] = ..., shard: _Optional[str] = ...) -> None: ...

class ListConcernsRequest(_message.Message):
    __slots__ = ["limit", "read"]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    limit: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., limit: _Optional[int] = ...) -> None: ...

class ListConcernsResponse(_message.Message):
    __slots__ = ["concerns", "header", "total"]
    CONCERNS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    concerns: _containers.RepeatedCompositeFieldContainer[Concern]
    header: _common_pb2.ResponseHeader
    total: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., concerns: _Optional[_Iterable[_Union[Concern, _Mapping]]] = ..., total: _Optional[int] = ...) -> None: ...

class ListOwnershipRequest(_message.Message):
    __slots__ = ["at_index", "changefeed", "include_groups", "omit_keys", "page_size", "page_token", "read"]
    AT_INDEX_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    OMIT_KEYS_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    at_index: int
    changefeed: str
    include_groups: bool
    omit_keys: bool
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., at_index: _Optional[int] = ..., changefeed: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., omit_keys: bool = ..., include_groups: bool = ...) -> None: ...

class ListOwnershipResponse(_message.Message):
    __slots__ = ["at_index", "end_texts", "generation", "header", "ids", "next_page_token", "nodes", "oldest_index", "operators", "owners", "phases", "start_keys", "start_texts", "tables", "time_ms"]
    AT_INDEX_FIELD_NUMBER: _ClassVar[int]
    END_TEXTS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    OLDEST_INDEX_FIELD_NUMBER: _ClassVar[int]
    OPERATORS_FIELD_NUMBER: _ClassVar[int]
    OWNERS_FIELD_NUMBER: _ClassVar[int]
    PHASES_FIELD_NUMBER: _ClassVar[int]
    START_KEYS_FIELD_NUMBER: _ClassVar[int]
    START_TEXTS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    at_index: int
    end_texts: _containers.RepeatedScalarFieldContainer[str]
    generation: int
    header: _common_pb2.ResponseHeader
    ids: _containers.RepeatedScalarFieldContainer[int]
    next_page_token: str
    nodes: _containers.RepeatedCompositeFieldContainer[_nodes_pb2.Node]
    oldest_index: int
    operators: _containers.RepeatedScalarFieldContainer[int]
    owners: _containers.RepeatedScalarFieldContainer[int]
    phases: _containers.RepeatedScalarFieldContainer[int]
    start_keys: _containers.RepeatedScalarFieldContainer[bytes]
    start_texts: _containers.RepeatedScalarFieldContainer[str]
    tables: _containers.RepeatedCompositeFieldContainer[OwnershipTable]
    time_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., at_index: _Optional[int] = ..., generation: _Optional[int] = ..., time_ms: _Optional[int] = ..., oldest_index: _Optional[int] = ..., nodes: _Optional[_Iterable[_Union[_nodes_pb2.Node, _Mapping]]] = ..., tables: _Optional[_Iterable[_Union[OwnershipTable, _Mapping]]] = ..., ids: _Optional[_Iterable[int]] = ..., start_keys: _Optional[_Iterable[bytes]] = ..., start_texts: _Optional[_Iterable[str]] = ..., end_texts: _Optional[_Iterable[str]] = ..., owners: _Optional[_Iterable[int]] = ..., phases: _Optional[_Iterable[int]] = ..., operators: _Optional[_Iterable[int]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class OwnershipTable(_message.Message):
    __slots__ = ["changefeed", "dropping", "id", "name", "rows", "schema", "shard", "trigger"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DROPPING_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    dropping: bool
    id: int
    name: str
    rows: int
    schema: str
    shard: bool
    trigger: bool
    def __init__(self, id: _Optional[int] = ..., changefeed: _Optional[str] = ..., schema: _Optional[str] = ..., name: _Optional[str] = ..., trigger: bool = ..., dropping: bool = ..., rows: _Optional[int] = ..., shard: bool = ...) -> None: ...

class Severity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
