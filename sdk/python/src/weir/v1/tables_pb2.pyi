from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
EXISTING_ROWS_MERGE: ExistingRows
EXISTING_ROWS_REPLACE: ExistingRows
EXISTING_ROWS_UNSPECIFIED: ExistingRows
START_MODE_COPY: StartMode
START_MODE_NOW: StartMode
START_MODE_UNSPECIFIED: StartMode
VALIDATION_ALLOW_MISSING: Validation
VALIDATION_STRICT: Validation
VALIDATION_UNSPECIFIED: Validation

class AddTablesRequest(_message.Message):
    __slots__ = ["changefeed", "exclude", "existing_rows", "header", "patterns", "start", "start_mode", "tables", "validation"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    EXCLUDE_FIELD_NUMBER: _ClassVar[int]
    EXISTING_ROWS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    START_MODE_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    exclude: _containers.RepeatedScalarFieldContainer[str]
    existing_rows: ExistingRows
    header: _common_pb2.RequestHeader
    patterns: TablePatterns
    start: _common_pb2.Position
    start_mode: StartMode
    tables: _containers.RepeatedCompositeFieldContainer[TableSpec]
    validation: Validation
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[TableSpec, _Mapping]]] = ..., validation: _Optional[_Union[Validation, str]] = ..., start_mode: _Optional[_Union[StartMode, str]] = ..., existing_rows: _Optional[_Union[ExistingRows, str]] = ..., exclude: _Optional[_Iterable[str]] = ..., patterns: _Optional[_Union[TablePatterns, _Mapping]] = ...) -> None: ...

class AddTablesResponse(_message.Message):
    __slots__ = ["header", "start", "warnings"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    start: _common_pb2.Position
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class CopyTablesRequest(_message.Message):
    __slots__ = ["changefeed", "existing_rows", "header", "tables"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    EXISTING_ROWS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    existing_rows: ExistingRows
    header: _common_pb2.RequestHeader
    tables: _containers.RepeatedCompositeFieldContainer[TableRef]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[TableRef, _Mapping]]] = ..., existing_rows: _Optional[_Union[ExistingRows, str]] = ...) -> None: ...

class CopyTablesResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class DropTablesRequest(_message.Message):
    __slots__ = ["changefeed", "header", "tables"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    header: _common_pb2.RequestHeader
    tables: _containers.RepeatedCompositeFieldContainer[TableRef]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[TableRef, _Mapping]]] = ...) -> None: ...

class DropTablesResponse(_message.Message):
    __slots__ = ["header", "watermark"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    watermark: _common_pb2.Position
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., watermark: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class ListTablesRequest(_message.Message):
    __slots__ = ["changefeed", "page_size", "page_token", "read"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListTablesResponse(_message.Message):
    __slots__ = ["header", "next_page_token", "tables"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    tables: _containers.RepeatedCompositeFieldContainer[Table]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[Table, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class Table(_message.Message):
    __slots__ = ["changefeed", "created_at", "dispatchers", "dropping", "id", "name", "schema", "status"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    DROPPING_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    created_at: int
    dispatchers: int
    dropping: bool
    id: int
    name: str
    schema: str
    status: TableStatus
    def __init__(self, id: _Optional[int] = ..., changefeed: _Optional[str] = ..., schema: _Optional[str] = ..., name: _Optional[str] = ..., dropping: bool = ..., created_at: _Optional[int] = ..., dispatchers: _Optional[int] = ..., status: _Optional[_Union[TableStatus, _Mapping]] = ...) -> None: ...

class TablePatterns(_message.Message):
    __slots__ = ["exclude", "include"]
    EXCLUDE_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_FIELD_NUMBER: _ClassVar[int]
    exclude: _containers.RepeatedScalarFieldContainer[str]
    include: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, include: _Optional[_Iterable[str]] = ..., exclude: _Optional[_Iterable[str]] = ...) -> None: ...

class TableRef(_message.Message):
    __slots__ = ["name", "schema"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    name: str
    schema: str
    def __init__(self, schema: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class TableSpec(_message.Message):
    __slots__ = ["name", "schema", "split_at", "split_count", "split_keys"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SPLIT_AT_FIELD_NUMBER: _ClassVar[int]
    SPLIT_COUNT_FIELD_NUMBER: _ClassVar[int]
    SPLIT_KEYS_FIELD_NUMBER: _ClassVar[int]
    name: str
    schema: str
    split_at: _containers.RepeatedCompositeFieldContainer[_common_pb2.Key]
    split_count: int
    split_keys: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, schema: _Optional[str] = ..., name: _Optional[str] = ..., split_keys: _Optional[_Iterable[bytes]] = ..., split_count: _Optional[int] = ..., split_at: _Optional[_Iterable[_Union[_common_pb2.Key, _Mapping]]] = ...) -> None: ...

class TableStatus(_message.Message):
    __slots__ = ["cause", "copied_rows", "copy_eta_ms", "copy_total", "lag_ms", "nodes", "reason", "rows_per_second", "state"]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    COPIED_ROWS_FIELD_NUMBER: _ClassVar[int]
    COPY_ETA_MS_FIELD_NUMBER: _ClassVar[int]
    COPY_TOTAL_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    cause: str
    copied_rows: int
    copy_eta_ms: int
    copy_total: int
    lag_ms: int
    nodes: _containers.RepeatedScalarFieldContainer[str]
    reason: str
    rows_per_second: int
    state: str
    def __init__(self, state: _Optional[str] = ..., reason: _Optional[str] = ..., cause: _Optional[str] = ..., lag_ms: _Optional[int] = ..., rows_per_second: _Optional[int] = ..., copied_rows: _Optional[int] = ..., copy_total: _Optional[int] = ..., copy_eta_ms: _Optional[int] = ..., nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class Validation(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class StartMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ExistingRows(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
