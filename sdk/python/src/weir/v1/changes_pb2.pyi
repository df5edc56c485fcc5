from weir.v1 import barriers_pb2 as _barriers_pb2
from weir.v1 import changefeeds_pb2 as _changefeeds_pb2
from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import dispatchers_pb2 as _dispatchers_pb2
from weir.v1 import explain_pb2 as _explain_pb2
from weir.v1 import groups_pb2 as _groups_pb2
from weir.v1 import nodes_pb2 as _nodes_pb2
from weir.v1 import operators_pb2 as _operators_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

CHANGE_TYPE_CREATED: ChangeType
CHANGE_TYPE_DELETED: ChangeType
CHANGE_TYPE_UNSPECIFIED: ChangeType
CHANGE_TYPE_UPDATED: ChangeType
DESCRIPTOR: _descriptor.FileDescriptor
OBJECT_KIND_BARRIER: ObjectKind
OBJECT_KIND_CHANGEFEED: ObjectKind
OBJECT_KIND_DISPATCHER: ObjectKind
OBJECT_KIND_GROUP: ObjectKind
OBJECT_KIND_MEMBER: ObjectKind
OBJECT_KIND_NODE: ObjectKind
OBJECT_KIND_OPERATOR: ObjectKind
OBJECT_KIND_UNSPECIFIED: ObjectKind

class Change(_message.Message):
    __slots__ = ["barrier", "changefeed", "dispatcher", "group", "index", "member", "node", "operator", "previous_node", "type"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_NODE_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    barrier: _barriers_pb2.Barrier
    changefeed: _changefeeds_pb2.Changefeed
    dispatcher: _dispatchers_pb2.Dispatcher
    group: _groups_pb2.Group
    index: int
    member: MemberRecord
    node: _nodes_pb2.Node
    operator: _operators_pb2.Operator
    previous_node: str
    type: ChangeType
    def __init__(self, index: _Optional[int] = ..., type: _Optional[_Union[ChangeType, str]] = ..., member: _Optional[_Union[MemberRecord, _Mapping]] = ..., node: _Optional[_Union[_nodes_pb2.Node, _Mapping]] = ..., changefeed: _Optional[_Union[_changefeeds_pb2.Changefeed, _Mapping]] = ..., dispatcher: _Optional[_Union[_dispatchers_pb2.Dispatcher, _Mapping]] = ..., operator: _Optional[_Union[_operators_pb2.Operator, _Mapping]] = ..., barrier: _Optional[_Union[_barriers_pb2.Barrier, _Mapping]] = ..., group: _Optional[_Union[_groups_pb2.Group, _Mapping]] = ..., previous_node: _Optional[str] = ...) -> None: ...

class ChangeFilter(_message.Message):
    __slots__ = ["changefeed", "dispatcher", "include_groups", "kinds", "node", "operator", "watermarks"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    KINDS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    WATERMARKS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    dispatcher: int
    include_groups: bool
    kinds: _containers.RepeatedScalarFieldContainer[ObjectKind]
    node: str
    operator: int
    watermarks: bool
    def __init__(self, kinds: _Optional[_Iterable[_Union[ObjectKind, str]]] = ..., changefeed: _Optional[str] = ..., node: _Optional[str] = ..., dispatcher: _Optional[int] = ..., operator: _Optional[int] = ..., watermarks: bool = ..., include_groups: bool = ...) -> None: ...

class ListEntriesRequest(_message.Message):
    __slots__ = ["descending", "filter", "from_index", "page_size", "page_token", "periodic", "read", "to_index"]
    DESCENDING_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PERIODIC_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    TO_INDEX_FIELD_NUMBER: _ClassVar[int]
    descending: bool
    filter: ChangeFilter
    from_index: int
    page_size: int
    page_token: str
    periodic: bool
    read: _common_pb2.ReadOptions
    to_index: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., from_index: _Optional[int] = ..., to_index: _Optional[int] = ..., descending: bool = ..., filter: _Optional[_Union[ChangeFilter, _Mapping]] = ..., periodic: bool = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListEntriesResponse(_message.Message):
    __slots__ = ["entries", "header", "next_page_token", "oldest_index"]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OLDEST_INDEX_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[LogEntry]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    oldest_index: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[LogEntry, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., oldest_index: _Optional[int] = ...) -> None: ...

class LogCommand(_message.Message):
    __slots__ = ["by", "fields", "kind", "request_id", "verdict", "wall_ms"]
    BY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    WALL_MS_FIELD_NUMBER: _ClassVar[int]
    by: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    kind: str
    request_id: str
    verdict: _explain_pb2.Verdict
    wall_ms: int
    def __init__(self, kind: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., by: _Optional[str] = ..., request_id: _Optional[str] = ..., wall_ms: _Optional[int] = ..., verdict: _Optional[_Union[_explain_pb2.Verdict, _Mapping]] = ...) -> None: ...

class LogEntry(_message.Message):
    __slots__ = ["change_count", "changes", "command_count", "commands", "index", "term", "time_ms"]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CHANGE_COUNT_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    COMMAND_COUNT_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    change_count: int
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    command_count: int
    commands: _containers.RepeatedCompositeFieldContainer[LogCommand]
    index: int
    term: int
    time_ms: int
    def __init__(self, index: _Optional[int] = ..., term: _Optional[int] = ..., time_ms: _Optional[int] = ..., commands: _Optional[_Iterable[_Union[LogCommand, _Mapping]]] = ..., command_count: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., change_count: _Optional[int] = ...) -> None: ...

class MemberRecord(_message.Message):
    __slots__ = ["address", "highest_level", "id", "leader", "leaving", "raft_address"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_LEVEL_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    RAFT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    address: str
    highest_level: int
    id: str
    leader: bool
    leaving: bool
    raft_address: str
    def __init__(self, id: _Optional[str] = ..., address: _Optional[str] = ..., raft_address: _Optional[str] = ..., highest_level: _Optional[int] = ..., leader: bool = ..., leaving: bool = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["after_index", "allow_stale", "compact", "filter", "generation"]
    AFTER_INDEX_FIELD_NUMBER: _ClassVar[int]
    ALLOW_STALE_FIELD_NUMBER: _ClassVar[int]
    COMPACT_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    after_index: int
    allow_stale: bool
    compact: bool
    filter: ChangeFilter
    generation: int
    def __init__(self, after_index: _Optional[int] = ..., generation: _Optional[int] = ..., filter: _Optional[_Union[ChangeFilter, _Mapping]] = ..., allow_stale: bool = ..., compact: bool = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["changes", "fragment", "generation", "index", "server"]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    FRAGMENT_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    fragment: bool
    generation: int
    index: int
    server: str
    def __init__(self, index: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., fragment: bool = ..., generation: _Optional[int] = ..., server: _Optional[str] = ...) -> None: ...

class ObjectKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ChangeType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
