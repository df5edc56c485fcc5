from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
NODE_STATUS_EXITED: NodeStatus
NODE_STATUS_EXPIRED: NodeStatus
NODE_STATUS_FENCED: NodeStatus
NODE_STATUS_GONE: NodeStatus
NODE_STATUS_LIVE: NodeStatus
NODE_STATUS_UNSPECIFIED: NodeStatus

class ClearDrainRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class ClearDrainResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class Drain(_message.Message):
    __slots__ = ["by", "confirmed_at", "left", "since", "waits_for"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CONFIRMED_AT_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    by: str
    confirmed_at: int
    left: int
    since: int
    waits_for: str
    def __init__(self, since: _Optional[int] = ..., by: _Optional[str] = ..., left: _Optional[int] = ..., confirmed_at: _Optional[int] = ..., waits_for: _Optional[str] = ..., **kwargs) -> None: ...

class FenceNodeRequest(_message.Message):
    __slots__ = ["header", "incarnation", "name", "why"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    incarnation: int
    name: str
    why: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., incarnation: _Optional[int] = ..., why: _Optional[str] = ...) -> None: ...

class FenceNodeResponse(_message.Message):
    __slots__ = ["header", "incarnation"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    incarnation: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., incarnation: _Optional[int] = ...) -> None: ...

class GetNodeRequest(_message.Message):
    __slots__ = ["name", "read"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    name: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class GetNodeResponse(_message.Message):
    __slots__ = ["header", "node"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    node: Node
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., node: _Optional[_Union[Node, _Mapping]] = ...) -> None: ...

class Lease(_message.Message):
    __slots__ = ["expires_in_ms", "gate_open", "gate_reason", "heard_age_ms", "named", "set_hash_equal", "silenced"]
    EXPIRES_IN_MS_FIELD_NUMBER: _ClassVar[int]
    GATE_OPEN_FIELD_NUMBER: _ClassVar[int]
    GATE_REASON_FIELD_NUMBER: _ClassVar[int]
    HEARD_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    NAMED_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_EQUAL_FIELD_NUMBER: _ClassVar[int]
    SILENCED_FIELD_NUMBER: _ClassVar[int]
    expires_in_ms: int
    gate_open: bool
    gate_reason: str
    heard_age_ms: int
    named: bool
    set_hash_equal: bool
    silenced: bool
    def __init__(self, heard_age_ms: _Optional[int] = ..., named: bool = ..., gate_open: bool = ..., gate_reason: _Optional[str] = ..., set_hash_equal: bool = ..., expires_in_ms: _Optional[int] = ..., silenced: bool = ...) -> None: ...

class ListNodesRequest(_message.Message):
    __slots__ = ["group", "include_groups", "omit_ended_workers", "page_size", "page_token", "read"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    OMIT_ENDED_WORKERS_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    group: str
    include_groups: bool
    omit_ended_workers: bool
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_groups: bool = ..., group: _Optional[str] = ..., omit_ended_workers: bool = ...) -> None: ...

class ListNodesResponse(_message.Message):
    __slots__ = ["header", "next_page_token", "nodes"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ["address", "boot_id", "capabilities", "clock_class", "drain", "ended_at", "failsafe_ms", "fence_why", "group", "incarnation", "incarnation_text", "labels", "last_tick", "lease", "lease_ms", "name", "pending", "placements", "protocol", "registered_at", "registered_ms", "sink_schemes", "source_schemes", "status", "version", "weight"]
    class LabelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    CAPABILITIES_FIELD_NUMBER: _ClassVar[int]
    CLOCK_CLASS_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    FAILSAFE_MS_FIELD_NUMBER: _ClassVar[int]
    FENCE_WHY_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_TEXT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LAST_TICK_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    PLACEMENTS_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_MS_FIELD_NUMBER: _ClassVar[int]
    SINK_SCHEMES_FIELD_NUMBER: _ClassVar[int]
    SOURCE_SCHEMES_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    address: str
    boot_id: str
    capabilities: _containers.RepeatedScalarFieldContainer[str]
    clock_class: int
    drain: Drain
    ended_at: int
    failsafe_ms: int
    fence_why: str
    group: str
    incarnation: int
    incarnation_text: str
    labels: _containers.ScalarMap[str, str]
    last_tick: int
    lease: Lease
    lease_ms: int
    name: str
    pending: int
    placements: int
    protocol: int
    registered_at: int
    registered_ms: int
    sink_schemes: _containers.RepeatedScalarFieldContainer[str]
    source_schemes: _containers.RepeatedScalarFieldContainer[str]
    status: NodeStatus
    version: str
    weight: int
    def __init__(self, name: _Optional[str] = ..., incarnation: _Optional[int] = ..., status: _Optional[_Union[NodeStatus, str]] = ..., address: _Optional[str] = ..., lease_ms: _Optional[int] = ..., clock_class: _Optional[int] = ..., protocol: _Optional[int] = ..., boot_id: _Optional[str] = ..., last_tick: _Optional[int] = ..., registered_at: _Optional[int] = ..., registered_ms: _Optional[int] = ..., fence_why: _Optional[str] = ..., placements: _Optional[int] = ..., pending: _Optional[int] = ..., lease: _Optional[_Union[Lease, _Mapping]] = ..., ended_at: _Optional[int] = ..., drain: _Optional[_Union[Drain, _Mapping]] = ..., source_schemes: _Optional[_Iterable[str]] = ..., sink_schemes: _Optional[_Iterable[str]] = ..., incarnation_text: _Optional[str] = ..., labels: _Optional[_Mapping[str, str]] = ..., weight: _Optional[int] = ..., group: _Optional[str] = ..., version: _Optional[str] = ..., capabilities: _Optional[_Iterable[str]] = ..., failsafe_ms: _Optional[int] = ...) -> None: ...

class StartDrainRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class StartDrainResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class NodeStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
