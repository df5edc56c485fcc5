from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

CATALOG_ACTION_BIND: CatalogAction
CATALOG_ACTION_COPY: CatalogAction
CATALOG_ACTION_DISPLACE: CatalogAction
CATALOG_ACTION_JOIN: CatalogAction
CATALOG_ACTION_LINK: CatalogAction
CATALOG_ACTION_MARK: CatalogAction
CATALOG_ACTION_RECORD: CatalogAction
CATALOG_ACTION_REPORT: CatalogAction
CATALOG_ACTION_RESPELL: CatalogAction
CATALOG_ACTION_UNSPECIFIED: CatalogAction
CATALOG_ACTION_VERIFY: CatalogAction
DESCRIPTOR: _descriptor.FileDescriptor

class CatalogDifference(_message.Message):
    __slots__ = ["action", "certain", "changed_at", "command", "degrades", "detail", "next_step", "reason", "source_id", "standing", "statement", "table", "table_id", "unselected", "version"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    CERTAIN_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    DEGRADES_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    STATEMENT_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TABLE_ID_FIELD_NUMBER: _ClassVar[int]
    UNSELECTED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    action: CatalogAction
    certain: bool
    changed_at: int
    command: str
    degrades: bool
    detail: str
    next_step: str
    reason: str
    source_id: int
    standing: int
    statement: str
    table: _tables_pb2.TableRef
    table_id: int
    unselected: bool
    version: int
    def __init__(self, action: _Optional[_Union[CatalogAction, str]] = ..., table_id: _Optional[int] = ..., source_id: _Optional[int] = ..., table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., standing: _Optional[int] = ..., version: _Optional[int] = ..., changed_at: _Optional[int] = ..., certain: bool = ..., unselected: bool = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., next_step: _Optional[str] = ..., command: _Optional[str] = ..., statement: _Optional[str] = ..., degrades: bool = ...) -> None: ...

class DoubtVerdict(_message.Message):
    __slots__ = ["doubt", "extra_rows", "marked", "wrong_rows"]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    EXTRA_ROWS_FIELD_NUMBER: _ClassVar[int]
    MARKED_FIELD_NUMBER: _ClassVar[int]
    WRONG_ROWS_FIELD_NUMBER: _ClassVar[int]
    doubt: int
    extra_rows: bool
    marked: bool
    wrong_rows: bool
    def __init__(self, doubt: _Optional[int] = ..., wrong_rows: bool = ..., extra_rows: bool = ..., marked: bool = ...) -> None: ...

class KnownTable(_message.Message):
    __slots__ = ["checked", "id", "in_order", "source_id", "stamp", "start", "table", "verdict"]
    CHECKED_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    IN_ORDER_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    checked: int
    id: int
    in_order: bool
    source_id: int
    stamp: TableStamp
    start: _common_pb2.Position
    table: _tables_pb2.TableRef
    verdict: DoubtVerdict
    def __init__(self, id: _Optional[int] = ..., table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., source_id: _Optional[int] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., stamp: _Optional[_Union[TableStamp, _Mapping]] = ..., checked: _Optional[int] = ..., in_order: bool = ..., verdict: _Optional[_Union[DoubtVerdict, _Mapping]] = ...) -> None: ...

class Outsider(_message.Message):
    __slots__ = ["source_id", "standing", "table"]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    STANDING_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    source_id: int
    standing: int
    table: _tables_pb2.TableRef
    def __init__(self, source_id: _Optional[int] = ..., standing: _Optional[int] = ..., table: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ...) -> None: ...

class Reconciliation(_message.Message):
    __slots__ = ["cursor", "known", "origin", "outsiders", "patterns", "running", "stores_ids", "surveyed", "verifies", "watermark"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    OUTSIDERS_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    STORES_IDS_FIELD_NUMBER: _ClassVar[int]
    SURVEYED_FIELD_NUMBER: _ClassVar[int]
    VERIFIES_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    known: _containers.RepeatedCompositeFieldContainer[KnownTable]
    origin: str
    outsiders: _containers.RepeatedCompositeFieldContainer[Outsider]
    patterns: _tables_pb2.TablePatterns
    running: bool
    stores_ids: bool
    surveyed: bool
    verifies: bool
    watermark: _common_pb2.Position
    def __init__(self, known: _Optional[_Iterable[_Union[KnownTable, _Mapping]]] = ..., outsiders: _Optional[_Iterable[_Union[Outsider, _Mapping]]] = ..., patterns: _Optional[_Union[_tables_pb2.TablePatterns, _Mapping]] = ..., watermark: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., running: bool = ..., stores_ids: bool = ..., origin: _Optional[str] = ..., cursor: _Optional[str] = ..., surveyed: bool = ..., verifies: bool = ...) -> None: ...

class ReconciliationResult(_message.Message):
    __slots__ = ["cursor", "differences", "forget", "origin", "updates"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    FORGET_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    UPDATES_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    differences: _containers.RepeatedCompositeFieldContainer[CatalogDifference]
    forget: bool
    origin: str
    updates: _containers.RepeatedCompositeFieldContainer[KnownTable]
    def __init__(self, origin: _Optional[str] = ..., forget: bool = ..., cursor: _Optional[str] = ..., differences: _Optional[_Iterable[_Union[CatalogDifference, _Mapping]]] = ..., updates: _Optional[_Iterable[_Union[KnownTable, _Mapping]]] = ...) -> None: ...

class TableStamp(_message.Message):
    __slots__ = ["file", "filled", "replica_file", "spelling", "unlogged"]
    FILE_FIELD_NUMBER: _ClassVar[int]
    FILLED_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FILE_FIELD_NUMBER: _ClassVar[int]
    SPELLING_FIELD_NUMBER: _ClassVar[int]
    UNLOGGED_FIELD_NUMBER: _ClassVar[int]
    file: int
    filled: bool
    replica_file: int
    spelling: int
    unlogged: int
    def __init__(self, file: _Optional[int] = ..., replica_file: _Optional[int] = ..., spelling: _Optional[int] = ..., unlogged: _Optional[int] = ..., filled: bool = ...) -> None: ...

class CatalogAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
