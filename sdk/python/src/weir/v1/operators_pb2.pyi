from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
OPERATOR_KIND_ADD: OperatorKind
OPERATOR_KIND_MERGE: OperatorKind
OPERATOR_KIND_MOVE: OperatorKind
OPERATOR_KIND_REMOVE: OperatorKind
OPERATOR_KIND_SPLIT: OperatorKind
OPERATOR_KIND_STOP: OperatorKind
OPERATOR_KIND_UNSPECIFIED: OperatorKind
OPERATOR_RESULT_CANCELED: OperatorResult
OPERATOR_RESULT_DONE: OperatorResult
OPERATOR_RESULT_FAILED: OperatorResult
OPERATOR_RESULT_REPLACED: OperatorResult
OPERATOR_RESULT_UNSPECIFIED: OperatorResult
OPERATOR_STATE_FINISHED: OperatorState
OPERATOR_STATE_RUNNING: OperatorState
OPERATOR_STATE_UNSPECIFIED: OperatorState

class Admission(_message.Message):
    __slots__ = ["dispatcher", "epoch", "index", "op_id", "replayed"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    OP_ID_FIELD_NUMBER: _ClassVar[int]
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    epoch: int
    index: int
    op_id: int
    replayed: bool
    def __init__(self, op_id: _Optional[int] = ..., dispatcher: _Optional[int] = ..., epoch: _Optional[int] = ..., index: _Optional[int] = ..., replayed: bool = ...) -> None: ...

class AdmitBatchRequest(_message.Message):
    __slots__ = ["header", "operators"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATORS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    operators: _containers.RepeatedCompositeFieldContainer[OperatorSpec]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., operators: _Optional[_Iterable[_Union[OperatorSpec, _Mapping]]] = ...) -> None: ...

class AdmitBatchResponse(_message.Message):
    __slots__ = ["header", "verdicts"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VERDICTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    verdicts: _containers.RepeatedCompositeFieldContainer[AdmitVerdict]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., verdicts: _Optional[_Iterable[_Union[AdmitVerdict, _Mapping]]] = ...) -> None: ...

class AdmitManyRequest(_message.Message):
    __slots__ = ["all_or_nothing", "first_chunk", "header", "operators"]
    ALL_OR_NOTHING_FIELD_NUMBER: _ClassVar[int]
    FIRST_CHUNK_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATORS_FIELD_NUMBER: _ClassVar[int]
    all_or_nothing: bool
    first_chunk: int
    header: _common_pb2.RequestHeader
    operators: _containers.RepeatedCompositeFieldContainer[OperatorSpec]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., operators: _Optional[_Iterable[_Union[OperatorSpec, _Mapping]]] = ..., all_or_nothing: bool = ..., first_chunk: _Optional[int] = ...) -> None: ...

class AdmitManyResponse(_message.Message):
    __slots__ = ["header", "verdicts"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VERDICTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    verdicts: _containers.RepeatedCompositeFieldContainer[AdmitVerdict]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., verdicts: _Optional[_Iterable[_Union[AdmitVerdict, _Mapping]]] = ...) -> None: ...

class AdmitOperatorRequest(_message.Message):
    __slots__ = ["header", "operator"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    operator: OperatorSpec
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., operator: _Optional[_Union[OperatorSpec, _Mapping]] = ...) -> None: ...

class AdmitOperatorResponse(_message.Message):
    __slots__ = ["admission", "header"]
    ADMISSION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    admission: Admission
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., admission: _Optional[_Union[Admission, _Mapping]] = ...) -> None: ...

class AdmitVerdict(_message.Message):
    __slots__ = ["admission", "refusal"]
    ADMISSION_FIELD_NUMBER: _ClassVar[int]
    REFUSAL_FIELD_NUMBER: _ClassVar[int]
    admission: Admission
    refusal: _common_pb2.Refusal
    def __init__(self, admission: _Optional[_Union[Admission, _Mapping]] = ..., refusal: _Optional[_Union[_common_pb2.Refusal, _Mapping]] = ...) -> None: ...

class CancelOperatorRequest(_message.Message):
    __slots__ = ["header", "op_id"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OP_ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    op_id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., op_id: _Optional[int] = ...) -> None: ...

class CancelOperatorResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class GetOperatorRequest(_message.Message):
    __slots__ = ["op_id", "read"]
    OP_ID_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    op_id: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., op_id: _Optional[int] = ...) -> None: ...

class GetOperatorResponse(_message.Message):
    __slots__ = ["header", "operator"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    operator: Operator
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., operator: _Optional[_Union[Operator, _Mapping]] = ...) -> None: ...

class ListOperatorsRequest(_message.Message):
    __slots__ = ["changefeed", "dispatcher", "include_groups", "node", "page_size", "page_token", "read", "state"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    dispatcher: int
    include_groups: bool
    node: str
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    state: OperatorState
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., state: _Optional[_Union[OperatorState, str]] = ..., changefeed: _Optional[str] = ..., dispatcher: _Optional[int] = ..., node: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_groups: bool = ...) -> None: ...

class ListOperatorsResponse(_message.Message):
    __slots__ = ["header", "next_page_token", "operators"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OPERATORS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    operators: _containers.RepeatedCompositeFieldContainer[Operator]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., operators: _Optional[_Iterable[_Union[Operator, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class Operator(_message.Message):
    __slots__ = ["aborting", "by", "changefeed", "deadline_ms", "detail", "dispatcher", "drop", "ended", "ended_ms", "epoch", "epoch_text", "from_incarnation", "id", "id_text", "kind", "made", "moved", "new_shards", "reason", "replaced_by", "result", "shard", "shard_count", "since", "since_ms", "sources", "spans", "stuck_at", "table", "targets", "to", "to_incarnation", "waits_for", "warming"]
    ABORTING_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    EPOCH_TEXT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    FROM_INCARNATION_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ID_TEXT_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    MADE_FIELD_NUMBER: _ClassVar[int]
    MOVED_FIELD_NUMBER: _ClassVar[int]
    NEW_SHARDS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REPLACED_BY_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    STUCK_AT_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TARGETS_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    TO_INCARNATION_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    WARMING_FIELD_NUMBER: _ClassVar[int]
    aborting: bool
    by: str
    changefeed: str
    deadline_ms: int
    detail: str
    dispatcher: int
    drop: bool
    ended: int
    ended_ms: int
    epoch: int
    epoch_text: str
    from_incarnation: int
    id: int
    id_text: str
    kind: OperatorKind
    made: _containers.RepeatedScalarFieldContainer[int]
    moved: bool
    new_shards: _containers.RepeatedScalarFieldContainer[str]
    reason: str
    replaced_by: int
    result: OperatorResult
    shard: bool
    shard_count: int
    since: int
    since_ms: int
    sources: _containers.RepeatedScalarFieldContainer[int]
    spans: _containers.RepeatedCompositeFieldContainer[_common_pb2.Span]
    stuck_at: int
    table: str
    targets: _containers.RepeatedCompositeFieldContainer[OperatorTarget]
    to: str
    to_incarnation: int
    waits_for: str
    warming: bool
    def __init__(self, id: _Optional[int] = ..., kind: _Optional[_Union[OperatorKind, str]] = ..., dispatcher: _Optional[int] = ..., changefeed: _Optional[str] = ..., table: _Optional[str] = ..., from_incarnation: _Optional[int] = ..., to: _Optional[str] = ..., to_incarnation: _Optional[int] = ..., epoch: _Optional[int] = ..., aborting: bool = ..., drop: bool = ..., by: _Optional[str] = ..., since: _Optional[int] = ..., since_ms: _Optional[int] = ..., result: _Optional[_Union[OperatorResult, str]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., ended: _Optional[int] = ..., ended_ms: _Optional[int] = ..., replaced_by: _Optional[int] = ..., waits_for: _Optional[str] = ..., spans: _Optional[_Iterable[_Union[_common_pb2.Span, _Mapping]]] = ..., targets: _Optional[_Iterable[_Union[OperatorTarget, _Mapping]]] = ..., sources: _Optional[_Iterable[int]] = ..., made: _Optional[_Iterable[int]] = ..., deadline_ms: _Optional[int] = ..., stuck_at: _Optional[int] = ..., moved: bool = ..., id_text: _Optional[str] = ..., epoch_text: _Optional[str] = ..., shard: bool = ..., warming: bool = ..., shard_count: _Optional[int] = ..., new_shards: _Optional[_Iterable[str]] = ..., **kwargs) -> None: ...

class OperatorSpec(_message.Message):
    __slots__ = ["dispatcher", "expect_epoch", "from_any", "kind", "sources", "spans", "split_at", "split_keys", "targets", "to"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EXPECT_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FROM_ANY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_AT_FIELD_NUMBER: _ClassVar[int]
    SPLIT_KEYS_FIELD_NUMBER: _ClassVar[int]
    TARGETS_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    expect_epoch: int
    from_any: bool
    kind: OperatorKind
    sources: _containers.RepeatedScalarFieldContainer[int]
    spans: _containers.RepeatedCompositeFieldContainer[_common_pb2.Span]
    split_at: _containers.RepeatedCompositeFieldContainer[_common_pb2.Key]
    split_keys: _containers.RepeatedScalarFieldContainer[bytes]
    targets: _containers.RepeatedScalarFieldContainer[str]
    to: str
    def __init__(self, kind: _Optional[_Union[OperatorKind, str]] = ..., dispatcher: _Optional[int] = ..., from_any: bool = ..., to: _Optional[str] = ..., expect_epoch: _Optional[int] = ..., spans: _Optional[_Iterable[_Union[_common_pb2.Span, _Mapping]]] = ..., split_keys: _Optional[_Iterable[bytes]] = ..., targets: _Optional[_Iterable[str]] = ..., sources: _Optional[_Iterable[int]] = ..., split_at: _Optional[_Iterable[_Union[_common_pb2.Key, _Mapping]]] = ..., **kwargs) -> None: ...

class OperatorTarget(_message.Message):
    __slots__ = ["incarnation", "node"]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    incarnation: int
    node: str
    def __init__(self, node: _Optional[str] = ..., incarnation: _Optional[int] = ...) -> None: ...

class WaitOperatorRequest(_message.Message):
    __slots__ = ["op_id", "read", "wait_ms"]
    OP_ID_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    op_id: int
    read: _common_pb2.ReadOptions
    wait_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., op_id: _Optional[int] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class WaitOperatorResponse(_message.Message):
    __slots__ = ["ended", "header", "operator"]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    ended: bool
    header: _common_pb2.ResponseHeader
    operator: Operator
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., operator: _Optional[_Union[Operator, _Mapping]] = ..., ended: bool = ...) -> None: ...

class OperatorKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class OperatorResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class OperatorState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
