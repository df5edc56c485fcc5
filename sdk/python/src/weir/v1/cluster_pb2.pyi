from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
DISK_STATE_FULL: DiskState
DISK_STATE_LOW: DiskState
DISK_STATE_OK: DiskState
DISK_STATE_SLOW: DiskState
DISK_STATE_UNSPECIFIED: DiskState
ROLE_FOLLOWER: Role
ROLE_LEADER: Role
ROLE_UNSPECIFIED: Role

class AnnounceServerRequest(_message.Message):
    __slots__ = ["address", "header", "highest_level", "server"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_LEVEL_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    address: str
    header: _common_pb2.RequestHeader
    highest_level: int
    server: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., server: _Optional[str] = ..., address: _Optional[str] = ..., highest_level: _Optional[int] = ...) -> None: ...

class AnnounceServerResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class DiskStatus(_message.Message):
    __slots__ = ["free_bytes", "repairs", "required_bytes", "state"]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    REPAIRS_FIELD_NUMBER: _ClassVar[int]
    REQUIRED_BYTES_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    free_bytes: int
    repairs: int
    required_bytes: int
    state: DiskState
    def __init__(self, state: _Optional[_Union[DiskState, str]] = ..., free_bytes: _Optional[int] = ..., required_bytes: _Optional[int] = ..., repairs: _Optional[int] = ...) -> None: ...

class GetPolicyRequest(_message.Message):
    __slots__ = ["read"]
    READ_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetPolicyResponse(_message.Message):
    __slots__ = ["header", "policy"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    policy: Policy
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ...) -> None: ...

class GetServerStatusRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class GetServerStatusResponse(_message.Message):
    __slots__ = ["applied_index", "cluster", "contact_age_ms", "disk", "header", "http_address", "in_contact", "leader_path", "rejected_nodes", "role", "version", "wall_unix_ms"]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    CONTACT_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    IN_CONTACT_FIELD_NUMBER: _ClassVar[int]
    LEADER_PATH_FIELD_NUMBER: _ClassVar[int]
    REJECTED_NODES_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WALL_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    applied_index: int
    cluster: str
    contact_age_ms: int
    disk: DiskStatus
    header: _common_pb2.ResponseHeader
    http_address: str
    in_contact: bool
    leader_path: _containers.RepeatedScalarFieldContainer[str]
    rejected_nodes: _containers.RepeatedCompositeFieldContainer[RejectedNodes]
    role: Role
    version: str
    wall_unix_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., cluster: _Optional[str] = ..., role: _Optional[_Union[Role, str]] = ..., applied_index: _Optional[int] = ..., in_contact: bool = ..., contact_age_ms: _Optional[int] = ..., disk: _Optional[_Union[DiskStatus, _Mapping]] = ..., version: _Optional[str] = ..., http_address: _Optional[str] = ..., leader_path: _Optional[_Iterable[str]] = ..., wall_unix_ms: _Optional[int] = ..., rejected_nodes: _Optional[_Iterable[_Union[RejectedNodes, _Mapping]]] = ...) -> None: ...

class GetStatusRequest(_message.Message):
    __slots__ = ["probe_members", "read", "skip_counts"]
    PROBE_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SKIP_COUNTS_FIELD_NUMBER: _ClassVar[int]
    probe_members: bool
    read: _common_pb2.ReadOptions
    skip_counts: bool
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., probe_members: bool = ..., skip_counts: bool = ...) -> None: ...

class GetStatusResponse(_message.Message):
    __slots__ = ["available_level", "caller_groups", "cluster", "common_index", "dispatchers", "generation", "groups", "hashes_equal", "header", "leader", "leader_address", "level", "members", "nodes", "running_operators", "shards", "team_quotas", "term", "upgrade_warnings", "workers"]
    AVAILABLE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    CALLER_GROUPS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    COMMON_INDEX_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    HASHES_EQUAL_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    RUNNING_OPERATORS_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    TEAM_QUOTAS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    UPGRADE_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    available_level: int
    caller_groups: _containers.RepeatedScalarFieldContainer[str]
    cluster: str
    common_index: int
    dispatchers: int
    generation: int
    groups: int
    hashes_equal: bool
    header: _common_pb2.ResponseHeader
    leader: str
    leader_address: str
    level: int
    members: _containers.RepeatedCompositeFieldContainer[Member]
    nodes: int
    running_operators: int
    shards: int
    team_quotas: _containers.RepeatedCompositeFieldContainer[TeamQuota]
    term: int
    upgrade_warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    workers: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., cluster: _Optional[str] = ..., leader: _Optional[str] = ..., leader_address: _Optional[str] = ..., term: _Optional[int] = ..., generation: _Optional[int] = ..., level: _Optional[int] = ..., dispatchers: _Optional[int] = ..., running_operators: _Optional[int] = ..., nodes: _Optional[int] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., common_index: _Optional[int] = ..., hashes_equal: bool = ..., available_level: _Optional[int] = ..., groups: _Optional[int] = ..., shards: _Optional[int] = ..., workers: _Optional[int] = ..., upgrade_warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ..., caller_groups: _Optional[_Iterable[str]] = ..., team_quotas: _Optional[_Iterable[_Union[TeamQuota, _Mapping]]] = ...) -> None: ...

class HashAtRequest(_message.Message):
    __slots__ = ["index"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    index: int
    def __init__(self, index: _Optional[int] = ...) -> None: ...

class HashAtResponse(_message.Message):
    __slots__ = ["hash", "header"]
    HASH_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    hash: _common_pb2.Digest
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., hash: _Optional[_Union[_common_pb2.Digest, _Mapping]] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ["address", "applied_index", "contact_age_ms", "disk", "entries_behind", "error", "hash", "highest_level", "http_address", "id", "in_contact", "lagging", "raft_address", "reachable", "role", "version", "voter"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    CONTACT_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_LEVEL_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    IN_CONTACT_FIELD_NUMBER: _ClassVar[int]
    LAGGING_FIELD_NUMBER: _ClassVar[int]
    RAFT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    address: str
    applied_index: int
    contact_age_ms: int
    disk: DiskStatus
    entries_behind: int
    error: str
    hash: _common_pb2.Digest
    highest_level: int
    http_address: str
    id: str
    in_contact: bool
    lagging: bool
    raft_address: str
    reachable: bool
    role: Role
    version: str
    voter: bool
    def __init__(self, id: _Optional[str] = ..., address: _Optional[str] = ..., raft_address: _Optional[str] = ..., voter: bool = ..., highest_level: _Optional[int] = ..., reachable: bool = ..., role: _Optional[_Union[Role, str]] = ..., applied_index: _Optional[int] = ..., hash: _Optional[_Union[_common_pb2.Digest, _Mapping]] = ..., in_contact: bool = ..., error: _Optional[str] = ..., disk: _Optional[_Union[DiskStatus, _Mapping]] = ..., entries_behind: _Optional[int] = ..., lagging: bool = ..., version: _Optional[str] = ..., contact_age_ms: _Optional[int] = ..., http_address: _Optional[str] = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ["balance_off", "barrier_deadline_ms", "cancel_stuck", "drain_at_once", "fail_after", "fence_stuck", "fence_stuck_ms", "healthy_ms", "keep_barriers", "keep_history", "keep_history_each", "keep_operators", "keep_requests", "keep_requests_ms", "load_window_ms", "max_dispatchers", "max_nodes", "max_operators", "max_placements_per_node", "merge_rows_per_second", "moves_per_minute", "operator_deadline_ms", "pack_rows_per_second", "split_rows_per_second", "spread_changefeeds"]
    BALANCE_OFF_FIELD_NUMBER: _ClassVar[int]
    BARRIER_DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    CANCEL_STUCK_FIELD_NUMBER: _ClassVar[int]
    DRAIN_AT_ONCE_FIELD_NUMBER: _ClassVar[int]
    FAIL_AFTER_FIELD_NUMBER: _ClassVar[int]
    FENCE_STUCK_FIELD_NUMBER: _ClassVar[int]
    FENCE_STUCK_MS_FIELD_NUMBER: _ClassVar[int]
    HEALTHY_MS_FIELD_NUMBER: _ClassVar[int]
    KEEP_BARRIERS_FIELD_NUMBER: _ClassVar[int]
    KEEP_HISTORY_EACH_FIELD_NUMBER: _ClassVar[int]
    KEEP_HISTORY_FIELD_NUMBER: _ClassVar[int]
    KEEP_OPERATORS_FIELD_NUMBER: _ClassVar[int]
    KEEP_REQUESTS_FIELD_NUMBER: _ClassVar[int]
    KEEP_REQUESTS_MS_FIELD_NUMBER: _ClassVar[int]
    LOAD_WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    MAX_NODES_FIELD_NUMBER: _ClassVar[int]
    MAX_OPERATORS_FIELD_NUMBER: _ClassVar[int]
    MAX_PLACEMENTS_PER_NODE_FIELD_NUMBER: _ClassVar[int]
    MERGE_ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    MOVES_PER_MINUTE_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    PACK_ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SPLIT_ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SPREAD_CHANGEFEEDS_FIELD_NUMBER: _ClassVar[int]
    balance_off: bool
    barrier_deadline_ms: int
    cancel_stuck: bool
    drain_at_once: int
    fail_after: int
    fence_stuck: bool
    fence_stuck_ms: int
    healthy_ms: int
    keep_barriers: int
    keep_history: int
    keep_history_each: int
    keep_operators: int
    keep_requests: int
    keep_requests_ms: int
    load_window_ms: int
    max_dispatchers: int
    max_nodes: int
    max_operators: int
    max_placements_per_node: int
    merge_rows_per_second: int
    moves_per_minute: int
    operator_deadline_ms: int
    pack_rows_per_second: int
    split_rows_per_second: int
    spread_changefeeds: bool
    def __init__(self, max_dispatchers: _Optional[int] = ..., max_placements_per_node: _Optional[int] = ..., max_operators: _Optional[int] = ..., max_nodes: _Optional[int] = ..., keep_requests: _Optional[int] = ..., keep_requests_ms: _Optional[int] = ..., keep_operators: _Optional[int] = ..., keep_history: _Optional[int] = ..., keep_history_each: _Optional[int] = ..., healthy_ms: _Optional[int] = ..., keep_barriers: _Optional[int] = ..., operator_deadline_ms: _Optional[int] = ..., barrier_deadline_ms: _Optional[int] = ..., cancel_stuck: bool = ..., fence_stuck: bool = ..., fence_stuck_ms: _Optional[int] = ..., fail_after: _Optional[int] = ..., drain_at_once: _Optional[int] = ..., split_rows_per_second: _Optional[int] = ..., merge_rows_per_second: _Optional[int] = ..., load_window_ms: _Optional[int] = ..., balance_off: bool = ..., spread_changefeeds: bool = ..., moves_per_minute: _Optional[int] = ..., pack_rows_per_second: _Optional[int] = ...) -> None: ...

class RejectedNodes(_message.Message):
    __slots__ = ["count", "first_age_ms", "group", "last_age_ms", "message", "next_step", "node", "reason"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FIRST_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    LAST_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    count: int
    first_age_ms: int
    group: str
    last_age_ms: int
    message: str
    next_step: str
    node: str
    reason: str
    def __init__(self, group: _Optional[str] = ..., reason: _Optional[str] = ..., message: _Optional[str] = ..., next_step: _Optional[str] = ..., count: _Optional[int] = ..., node: _Optional[str] = ..., first_age_ms: _Optional[int] = ..., last_age_ms: _Optional[int] = ...) -> None: ...

class SetPolicyRequest(_message.Message):
    __slots__ = ["header", "policy", "update_fields"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    policy: Policy
    update_fields: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., update_fields: _Optional[_Iterable[str]] = ...) -> None: ...

class SetPolicyResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class TeamQuota(_message.Message):
    __slots__ = ["groups", "max_shards", "used_shards"]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    MAX_SHARDS_FIELD_NUMBER: _ClassVar[int]
    USED_SHARDS_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedScalarFieldContainer[str]
    max_shards: int
    used_shards: int
    def __init__(self, groups: _Optional[_Iterable[str]] = ..., used_shards: _Optional[int] = ..., max_shards: _Optional[int] = ...) -> None: ...

class UpgradeClusterRequest(_message.Message):
    __slots__ = ["header", "level"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    level: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., level: _Optional[int] = ...) -> None: ...

class UpgradeClusterResponse(_message.Message):
    __slots__ = ["header", "level", "warnings"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    level: int
    warnings: _containers.RepeatedCompositeFieldContainer[_common_pb2.Problem]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., level: _Optional[int] = ..., warnings: _Optional[_Iterable[_Union[_common_pb2.Problem, _Mapping]]] = ...) -> None: ...

class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class DiskState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
