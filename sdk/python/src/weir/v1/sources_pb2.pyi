from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
SLOT_STATE_ANCHOR: SlotState
SLOT_STATE_LEAKED: SlotState
SLOT_STATE_OTHER_CLUSTER: SlotState
SLOT_STATE_READING: SlotState
SLOT_STATE_UNSPECIFIED: SlotState

class DropSlotRequest(_message.Message):
    __slots__ = ["force", "header", "slot", "source"]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    force: bool
    header: _common_pb2.RequestHeader
    slot: str
    source: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., source: _Optional[str] = ..., slot: _Optional[str] = ..., force: bool = ...) -> None: ...

class DropSlotResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class InstallEventTriggerRequest(_message.Message):
    __slots__ = ["header", "source"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    source: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., source: _Optional[str] = ...) -> None: ...

class InstallEventTriggerResponse(_message.Message):
    __slots__ = ["header", "warnings"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class ListBlockersRequest(_message.Message):
    __slots__ = ["read", "source"]
    READ_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    source: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., source: _Optional[str] = ...) -> None: ...

class ListBlockersResponse(_message.Message):
    __slots__ = ["blockers", "header"]
    BLOCKERS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    blockers: _containers.RepeatedScalarFieldContainer[str]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., blockers: _Optional[_Iterable[str]] = ...) -> None: ...

class ListSlotsRequest(_message.Message):
    __slots__ = ["read", "source"]
    READ_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    source: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., source: _Optional[str] = ...) -> None: ...

class ListSlotsResponse(_message.Message):
    __slots__ = ["header", "slots"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    slots: _containers.RepeatedCompositeFieldContainer[Slot]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., slots: _Optional[_Iterable[_Union[Slot, _Mapping]]] = ...) -> None: ...

class ListSourceTablesRequest(_message.Message):
    __slots__ = ["read", "source"]
    READ_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    source: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., source: _Optional[str] = ...) -> None: ...

class ListSourceTablesResponse(_message.Message):
    __slots__ = ["header", "tables"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    tables: _containers.RepeatedCompositeFieldContainer[SourceTable]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[SourceTable, _Mapping]]] = ...) -> None: ...

class PlanTablesRequest(_message.Message):
    __slots__ = ["read", "source", "tables"]
    READ_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    source: str
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., source: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ...) -> None: ...

class PlanTablesResponse(_message.Message):
    __slots__ = ["header", "tables"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableSpec]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableSpec, _Mapping]]] = ...) -> None: ...

class Slot(_message.Message):
    __slots__ = ["changefeed", "confirmed", "name", "retained_bytes", "state", "wal_status"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RETAINED_BYTES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    WAL_STATUS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    confirmed: _common_pb2.Position
    name: str
    retained_bytes: int
    state: SlotState
    wal_status: str
    def __init__(self, name: _Optional[str] = ..., changefeed: _Optional[str] = ..., state: _Optional[_Union[SlotState, str]] = ..., confirmed: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., retained_bytes: _Optional[int] = ..., wal_status: _Optional[str] = ...) -> None: ...

class SourceTable(_message.Message):
    __slots__ = ["children", "columns", "detail", "key_columns", "key_types", "name", "partitioned", "reason", "schema"]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    KEY_COLUMNS_FIELD_NUMBER: _ClassVar[int]
    KEY_TYPES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    children: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    columns: _containers.RepeatedScalarFieldContainer[str]
    detail: str
    key_columns: _containers.RepeatedScalarFieldContainer[str]
    key_types: _containers.RepeatedScalarFieldContainer[str]
    name: str
    partitioned: bool
    reason: str
    schema: str
    def __init__(self, schema: _Optional[str] = ..., name: _Optional[str] = ..., columns: _Optional[_Iterable[str]] = ..., key_columns: _Optional[_Iterable[str]] = ..., key_types: _Optional[_Iterable[str]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., partitioned: bool = ..., children: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ...) -> None: ...

class UninstallEventTriggerRequest(_message.Message):
    __slots__ = ["header", "source"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    source: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., source: _Optional[str] = ...) -> None: ...

class UninstallEventTriggerResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class SlotState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
