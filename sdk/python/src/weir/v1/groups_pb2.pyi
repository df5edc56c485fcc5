from weir.v1 import changefeeds_pb2 as _changefeeds_pb2
from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import dispatchers_pb2 as _dispatchers_pb2
from weir.v1 import group_barriers_pb2 as _group_barriers_pb2
from weir.v1 import overview_pb2 as _overview_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
GROUP_STATUS_PAUSED: GroupStatus
GROUP_STATUS_REMOVING: GroupStatus
GROUP_STATUS_RUNNING: GroupStatus
GROUP_STATUS_UNSPECIFIED: GroupStatus

class AutoResize(_message.Message):
    __slots__ = ["max_count", "merge_load", "min_count", "split_load"]
    MAX_COUNT_FIELD_NUMBER: _ClassVar[int]
    MERGE_LOAD_FIELD_NUMBER: _ClassVar[int]
    MIN_COUNT_FIELD_NUMBER: _ClassVar[int]
    SPLIT_LOAD_FIELD_NUMBER: _ClassVar[int]
    max_count: int
    merge_load: int
    min_count: int
    split_load: int
    def __init__(self, min_count: _Optional[int] = ..., max_count: _Optional[int] = ..., split_load: _Optional[int] = ..., merge_load: _Optional[int] = ...) -> None: ...

class ChangeShardsRequest(_message.Message):
    __slots__ = ["add", "group", "header", "park", "remove", "seen_index"]
    ADD_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PARK_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    add: _containers.RepeatedScalarFieldContainer[str]
    group: str
    header: _common_pb2.RequestHeader
    park: _containers.RepeatedScalarFieldContainer[str]
    remove: _containers.RepeatedScalarFieldContainer[str]
    seen_index: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., group: _Optional[str] = ..., add: _Optional[_Iterable[str]] = ..., remove: _Optional[_Iterable[str]] = ..., park: _Optional[_Iterable[str]] = ..., seen_index: _Optional[int] = ...) -> None: ...

class ChangeShardsResponse(_message.Message):
    __slots__ = ["added", "header"]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    added: int
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., added: _Optional[int] = ...) -> None: ...

class CreateGroupRequest(_message.Message):
    __slots__ = ["checkpoint_every_ms", "count", "header", "max_failing_shards", "max_shards_per_worker", "name", "placement", "protected", "shards"]
    CHECKPOINT_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MAX_FAILING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    MAX_SHARDS_PER_WORKER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    PROTECTED_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    checkpoint_every_ms: int
    count: int
    header: _common_pb2.RequestHeader
    max_failing_shards: int
    max_shards_per_worker: int
    name: str
    placement: _changefeeds_pb2.PlacementRules
    protected: bool
    shards: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., count: _Optional[int] = ..., shards: _Optional[_Iterable[str]] = ..., placement: _Optional[_Union[_changefeeds_pb2.PlacementRules, _Mapping]] = ..., max_shards_per_worker: _Optional[int] = ..., protected: bool = ..., max_failing_shards: _Optional[int] = ..., checkpoint_every_ms: _Optional[int] = ...) -> None: ...

class CreateGroupResponse(_message.Message):
    __slots__ = ["header", "id"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    id: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., id: _Optional[int] = ...) -> None: ...

class FailingShard(_message.Message):
    __slots__ = ["reason", "shard"]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    reason: str
    shard: str
    def __init__(self, shard: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class GetGroupRequest(_message.Message):
    __slots__ = ["name", "read", "settings_only"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    read: _common_pb2.ReadOptions
    settings_only: bool
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., name: _Optional[str] = ..., settings_only: bool = ...) -> None: ...

class GetGroupResponse(_message.Message):
    __slots__ = ["group", "header"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    group: Group
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class GetOwnerRequest(_message.Message):
    __slots__ = ["group", "key", "read", "shard"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    group: str
    key: str
    read: _common_pb2.ReadOptions
    shard: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., group: _Optional[str] = ..., key: _Optional[str] = ..., shard: _Optional[str] = ...) -> None: ...

class GetOwnerResponse(_message.Message):
    __slots__ = ["header", "owner"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    owner: Owner
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., owner: _Optional[_Union[Owner, _Mapping]] = ...) -> None: ...

class Group(_message.Message):
    __slots__ = ["auto_resize", "barrier", "checkpoint_every_ms", "concerns", "count", "created_at", "failing", "failing_shards", "has_action", "has_checkpoint_action", "health", "highest_lags", "id", "lag", "max_failing_shards", "max_shards_per_worker", "name", "parked", "parked_on_request", "placement", "protected", "resize_left", "resized", "running", "shards", "status", "status_at", "tolerated_failing", "unwatched", "watched_by", "watermark", "watermark_holder", "workers"]
    AUTO_RESIZE_FIELD_NUMBER: _ClassVar[int]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    CONCERNS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    FAILING_FIELD_NUMBER: _ClassVar[int]
    FAILING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    HAS_ACTION_FIELD_NUMBER: _ClassVar[int]
    HAS_CHECKPOINT_ACTION_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_LAGS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    MAX_FAILING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    MAX_SHARDS_PER_WORKER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    PARKED_ON_REQUEST_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    PROTECTED_FIELD_NUMBER: _ClassVar[int]
    RESIZED_FIELD_NUMBER: _ClassVar[int]
    RESIZE_LEFT_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    STATUS_AT_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TOLERATED_FAILING_FIELD_NUMBER: _ClassVar[int]
    UNWATCHED_FIELD_NUMBER: _ClassVar[int]
    WATCHED_BY_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_HOLDER_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    auto_resize: AutoResize
    barrier: _group_barriers_pb2.GroupBarrier
    checkpoint_every_ms: int
    concerns: _containers.RepeatedCompositeFieldContainer[_overview_pb2.Concern]
    count: int
    created_at: int
    failing: int
    failing_shards: _containers.RepeatedCompositeFieldContainer[FailingShard]
    has_action: bool
    has_checkpoint_action: bool
    health: str
    highest_lags: _containers.RepeatedCompositeFieldContainer[GroupLag]
    id: int
    lag: GroupLag
    max_failing_shards: int
    max_shards_per_worker: int
    name: str
    parked: int
    parked_on_request: int
    placement: _changefeeds_pb2.PlacementRules
    protected: bool
    resize_left: int
    resized: bool
    running: int
    shards: int
    status: GroupStatus
    status_at: int
    tolerated_failing: int
    unwatched: str
    watched_by: _containers.RepeatedScalarFieldContainer[str]
    watermark: int
    watermark_holder: _group_barriers_pb2.WatermarkHolder
    workers: int
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., status: _Optional[_Union[GroupStatus, str]] = ..., count: _Optional[int] = ..., placement: _Optional[_Union[_changefeeds_pb2.PlacementRules, _Mapping]] = ..., created_at: _Optional[int] = ..., shards: _Optional[int] = ..., running: _Optional[int] = ..., parked: _Optional[int] = ..., workers: _Optional[int] = ..., health: _Optional[str] = ..., concerns: _Optional[_Iterable[_Union[_overview_pb2.Concern, _Mapping]]] = ..., max_shards_per_worker: _Optional[int] = ..., resized: bool = ..., resize_left: _Optional[int] = ..., auto_resize: _Optional[_Union[AutoResize, _Mapping]] = ..., protected: bool = ..., lag: _Optional[_Union[GroupLag, _Mapping]] = ..., watched_by: _Optional[_Iterable[str]] = ..., unwatched: _Optional[str] = ..., barrier: _Optional[_Union[_group_barriers_pb2.GroupBarrier, _Mapping]] = ..., watermark: _Optional[int] = ..., watermark_holder: _Optional[_Union[_group_barriers_pb2.WatermarkHolder, _Mapping]] = ..., max_failing_shards: _Optional[int] = ..., status_at: _Optional[int] = ..., parked_on_request: _Optional[int] = ..., failing: _Optional[int] = ..., tolerated_failing: _Optional[int] = ..., failing_shards: _Optional[_Iterable[_Union[FailingShard, _Mapping]]] = ..., highest_lags: _Optional[_Iterable[_Union[GroupLag, _Mapping]]] = ..., has_action: bool = ..., has_checkpoint_action: bool = ..., checkpoint_every_ms: _Optional[int] = ...) -> None: ...

class GroupLag(_message.Message):
    __slots__ = ["lag_ms", "limit_ms", "shard"]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_MS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    lag_ms: int
    limit_ms: int
    shard: str
    def __init__(self, lag_ms: _Optional[int] = ..., shard: _Optional[str] = ..., limit_ms: _Optional[int] = ...) -> None: ...

class ListGroupsRequest(_message.Message):
    __slots__ = ["page_size", "page_token", "read"]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListGroupsResponse(_message.Message):
    __slots__ = ["groups", "header", "next_page_token"]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[Group]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[Group, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ListShardsRequest(_message.Message):
    __slots__ = ["group", "name_contains", "not_running", "page_size", "page_token", "read", "shard"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NAME_CONTAINS_FIELD_NUMBER: _ClassVar[int]
    NOT_RUNNING_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    group: str
    name_contains: str
    not_running: bool
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    shard: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., group: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., not_running: bool = ..., shard: _Optional[str] = ..., name_contains: _Optional[str] = ...) -> None: ...

class ListShardsResponse(_message.Message):
    __slots__ = ["header", "next_page_token", "shards"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    shards: _containers.RepeatedCompositeFieldContainer[Shard]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., shards: _Optional[_Iterable[_Union[Shard, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class Owner(_message.Message):
    __slots__ = ["address", "count", "dispatcher", "node", "receipts", "shard", "token", "vacancy"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RECEIPTS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    VACANCY_FIELD_NUMBER: _ClassVar[int]
    address: str
    count: int
    dispatcher: int
    node: str
    receipts: bool
    shard: str
    token: int
    vacancy: Vacancy
    def __init__(self, shard: _Optional[str] = ..., node: _Optional[str] = ..., address: _Optional[str] = ..., token: _Optional[int] = ..., dispatcher: _Optional[int] = ..., count: _Optional[int] = ..., receipts: bool = ..., vacancy: _Optional[_Union[Vacancy, _Mapping]] = ...) -> None: ...

class PauseGroupRequest(_message.Message):
    __slots__ = ["header", "name", "seen_index"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    seen_index: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., seen_index: _Optional[int] = ...) -> None: ...

class PauseGroupResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class RemoveGroupRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class RemoveGroupResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class ReshardRequest(_message.Message):
    __slots__ = ["count", "dispatchers", "header"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    count: int
    dispatchers: _containers.RepeatedScalarFieldContainer[int]
    header: _common_pb2.RequestHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., dispatchers: _Optional[_Iterable[int]] = ..., count: _Optional[int] = ...) -> None: ...

class ReshardResponse(_message.Message):
    __slots__ = ["header", "operator"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    operator: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., operator: _Optional[int] = ...) -> None: ...

class ResizeGroupRequest(_message.Message):
    __slots__ = ["auto_resize", "count", "header", "name"]
    AUTO_RESIZE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    auto_resize: AutoResize
    count: int
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., count: _Optional[int] = ..., auto_resize: _Optional[_Union[AutoResize, _Mapping]] = ...) -> None: ...

class ResizeGroupResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class ResumeGroupRequest(_message.Message):
    __slots__ = ["failed", "header", "name", "seen_index", "shards"]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    failed: bool
    header: _common_pb2.RequestHeader
    name: str
    seen_index: int
    shards: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., shards: _Optional[_Iterable[str]] = ..., failed: bool = ..., seen_index: _Optional[int] = ...) -> None: ...

class ResumeGroupResponse(_message.Message):
    __slots__ = ["header", "still_parked", "unparked"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STILL_PARKED_FIELD_NUMBER: _ClassVar[int]
    UNPARKED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    still_parked: int
    unparked: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., unparked: _Optional[int] = ..., still_parked: _Optional[int] = ...) -> None: ...

class SetShardsRequest(_message.Message):
    __slots__ = ["allow_drop", "dry_run", "group", "header", "seen_index", "shards"]
    ALLOW_DROP_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    allow_drop: bool
    dry_run: bool
    group: str
    header: _common_pb2.RequestHeader
    seen_index: int
    shards: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., group: _Optional[str] = ..., shards: _Optional[_Iterable[str]] = ..., allow_drop: bool = ..., dry_run: bool = ..., seen_index: _Optional[int] = ...) -> None: ...

class SetShardsResponse(_message.Message):
    __slots__ = ["added", "dropped", "header", "kept_unlisted", "kept_unlisted_count"]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    KEPT_UNLISTED_COUNT_FIELD_NUMBER: _ClassVar[int]
    KEPT_UNLISTED_FIELD_NUMBER: _ClassVar[int]
    added: _containers.RepeatedScalarFieldContainer[str]
    dropped: _containers.RepeatedScalarFieldContainer[str]
    header: _common_pb2.ResponseHeader
    kept_unlisted: _containers.RepeatedScalarFieldContainer[str]
    kept_unlisted_count: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., added: _Optional[_Iterable[str]] = ..., dropped: _Optional[_Iterable[str]] = ..., kept_unlisted: _Optional[_Iterable[str]] = ..., kept_unlisted_count: _Optional[int] = ...) -> None: ...

class Shard(_message.Message):
    __slots__ = ["count", "cursors", "detail", "dispatcher", "error", "failures", "lag_ms", "load", "name", "next_attempt_unix_ms", "node", "output", "parked", "parked_at", "phase", "pinned_node", "predecessors", "reason", "since_unix_ms", "token", "working"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CURSORS_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NEXT_ATTEMPT_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    PARKED_AT_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    PINNED_NODE_FIELD_NUMBER: _ClassVar[int]
    PREDECESSORS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    WORKING_FIELD_NUMBER: _ClassVar[int]
    count: int
    cursors: str
    detail: str
    dispatcher: int
    error: str
    failures: int
    lag_ms: int
    load: int
    name: str
    next_attempt_unix_ms: int
    node: str
    output: str
    parked: bool
    parked_at: int
    phase: _dispatchers_pb2.Phase
    pinned_node: str
    predecessors: str
    reason: str
    since_unix_ms: int
    token: int
    working: bool
    def __init__(self, name: _Optional[str] = ..., dispatcher: _Optional[int] = ..., phase: _Optional[_Union[_dispatchers_pb2.Phase, str]] = ..., node: _Optional[str] = ..., token: _Optional[int] = ..., failures: _Optional[int] = ..., parked: bool = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., load: _Optional[int] = ..., working: bool = ..., error: _Optional[str] = ..., output: _Optional[str] = ..., since_unix_ms: _Optional[int] = ..., next_attempt_unix_ms: _Optional[int] = ..., pinned_node: _Optional[str] = ..., count: _Optional[int] = ..., predecessors: _Optional[str] = ..., cursors: _Optional[str] = ..., lag_ms: _Optional[int] = ..., parked_at: _Optional[int] = ...) -> None: ...

class UpdateGroupRequest(_message.Message):
    __slots__ = ["checkpoint_every_ms", "clear_action", "header", "max_failing_shards", "max_shards_per_worker", "name", "placement", "protected", "update_fields"]
    CHECKPOINT_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    CLEAR_ACTION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MAX_FAILING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    MAX_SHARDS_PER_WORKER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    PROTECTED_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELDS_FIELD_NUMBER: _ClassVar[int]
    checkpoint_every_ms: int
    clear_action: bool
    header: _common_pb2.RequestHeader
    max_failing_shards: int
    max_shards_per_worker: int
    name: str
    placement: _changefeeds_pb2.PlacementRules
    protected: bool
    update_fields: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., placement: _Optional[_Union[_changefeeds_pb2.PlacementRules, _Mapping]] = ..., update_fields: _Optional[_Iterable[str]] = ..., max_shards_per_worker: _Optional[int] = ..., protected: bool = ..., max_failing_shards: _Optional[int] = ..., clear_action: bool = ..., checkpoint_every_ms: _Optional[int] = ...) -> None: ...

class UpdateGroupResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class Vacancy(_message.Message):
    __slots__ = ["merging", "reason", "stopping_address"]
    MERGING_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    STOPPING_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    merging: bool
    reason: str
    stopping_address: str
    def __init__(self, reason: _Optional[str] = ..., stopping_address: _Optional[str] = ..., merging: bool = ...) -> None: ...

class WatchOwnersRequest(_message.Message):
    __slots__ = ["group", "resizable"]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    RESIZABLE_FIELD_NUMBER: _ClassVar[int]
    group: str
    resizable: bool
    def __init__(self, group: _Optional[str] = ..., resizable: bool = ...) -> None: ...

class WatchOwnersResponse(_message.Message):
    __slots__ = ["count", "fragment", "generation", "index", "owners", "removed", "snapshot"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FRAGMENT_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    OWNERS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    count: int
    fragment: bool
    generation: int
    index: int
    owners: _containers.RepeatedCompositeFieldContainer[Owner]
    removed: _containers.RepeatedScalarFieldContainer[str]
    snapshot: bool
    def __init__(self, generation: _Optional[int] = ..., index: _Optional[int] = ..., count: _Optional[int] = ..., owners: _Optional[_Iterable[_Union[Owner, _Mapping]]] = ..., removed: _Optional[_Iterable[str]] = ..., fragment: bool = ..., snapshot: bool = ...) -> None: ...

class GroupStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
