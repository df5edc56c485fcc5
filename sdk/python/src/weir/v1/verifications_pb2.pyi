from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
DIFFERENCE_KIND_CHANGED: DifferenceKind
DIFFERENCE_KIND_EXTRA: DifferenceKind
DIFFERENCE_KIND_MISSING: DifferenceKind
DIFFERENCE_KIND_UNDECIDED: DifferenceKind
DIFFERENCE_KIND_UNSPECIFIED: DifferenceKind
TABLE_VERDICT_DIFFERENT: TableVerdict
TABLE_VERDICT_EQUAL: TableVerdict
TABLE_VERDICT_NOT_COMPARED: TableVerdict
TABLE_VERDICT_UNSPECIFIED: TableVerdict

class RowDifference(_message.Message):
    __slots__ = ["key", "kind"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    key: str
    kind: DifferenceKind
    def __init__(self, kind: _Optional[_Union[DifferenceKind, str]] = ..., key: _Optional[str] = ...) -> None: ...

class ScheduleVerificationRequest(_message.Message):
    __slots__ = ["every_ms", "header", "name"]
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    every_ms: int
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., every_ms: _Optional[int] = ...) -> None: ...

class ScheduleVerificationResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class TableVerification(_message.Message):
    __slots__ = ["changed", "copied_again", "detail", "differences", "estimated_rows", "extra", "missing", "reason", "repaired_rows", "rows", "table", "undecided", "verdict"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    COPIED_AGAIN_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    ESTIMATED_ROWS_FIELD_NUMBER: _ClassVar[int]
    EXTRA_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REPAIRED_ROWS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    UNDECIDED_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    changed: int
    copied_again: bool
    detail: str
    differences: _containers.RepeatedCompositeFieldContainer[RowDifference]
    estimated_rows: int
    extra: int
    missing: int
    reason: str
    repaired_rows: int
    rows: int
    table: _tables_pb2.TableRef
    undecided: int
    verdict: TableVerdict
    def __init__(self, table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., verdict: _Optional[_Union[TableVerdict, str]] = ..., rows: _Optional[int] = ..., estimated_rows: _Optional[int] = ..., missing: _Optional[int] = ..., extra: _Optional[int] = ..., changed: _Optional[int] = ..., undecided: _Optional[int] = ..., differences: _Optional[_Iterable[_Union[RowDifference, _Mapping]]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., repaired_rows: _Optional[int] = ..., copied_again: bool = ...) -> None: ...

class VerificationStatus(_message.Message):
    __slots__ = ["every_ms", "finished_unix_ms", "not_compared"]
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    FINISHED_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    NOT_COMPARED_FIELD_NUMBER: _ClassVar[int]
    every_ms: int
    finished_unix_ms: int
    not_compared: int
    def __init__(self, every_ms: _Optional[int] = ..., finished_unix_ms: _Optional[int] = ..., not_compared: _Optional[int] = ...) -> None: ...

class VerifyChangefeedRequest(_message.Message):
    __slots__ = ["cancel", "id", "name", "read", "repair", "seen_index", "tables", "wait_ms"]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    cancel: bool
    id: str
    name: str
    read: _common_pb2.ReadOptions
    repair: bool
    seen_index: int
    tables: _containers.RepeatedScalarFieldContainer[str]
    wait_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ..., id: _Optional[str] = ..., tables: _Optional[_Iterable[str]] = ..., repair: bool = ..., wait_ms: _Optional[int] = ..., cancel: bool = ..., seen_index: _Optional[int] = ...) -> None: ...

class VerifyChangefeedResponse(_message.Message):
    __slots__ = ["different", "done", "equal", "estimated_rows", "header", "not_compared", "rows", "tables", "total"]
    DIFFERENT_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    EQUAL_FIELD_NUMBER: _ClassVar[int]
    ESTIMATED_ROWS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NOT_COMPARED_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    different: int
    done: bool
    equal: int
    estimated_rows: int
    header: _common_pb2.ResponseHeader
    not_compared: int
    rows: int
    tables: _containers.RepeatedCompositeFieldContainer[TableVerification]
    total: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., done: bool = ..., rows: _Optional[int] = ..., estimated_rows: _Optional[int] = ..., total: _Optional[int] = ..., equal: _Optional[int] = ..., different: _Optional[int] = ..., not_compared: _Optional[int] = ..., tables: _Optional[_Iterable[_Union[TableVerification, _Mapping]]] = ...) -> None: ...

class WaitChangefeedRequest(_message.Message):
    __slots__ = ["name", "position", "read", "wait_ms"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    name: str
    position: _common_pb2.Position
    read: _common_pb2.ReadOptions
    wait_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class WaitChangefeedResponse(_message.Message):
    __slots__ = ["header", "position", "reached", "waits_for"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REACHED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    position: _common_pb2.Position
    reached: bool
    waits_for: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., reached: bool = ..., waits_for: _Optional[str] = ...) -> None: ...

class TableVerdict(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class DifferenceKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
