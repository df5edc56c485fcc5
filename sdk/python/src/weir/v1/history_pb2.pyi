from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import overview_pb2 as _overview_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class HistoryEvent(_message.Message):
    __slots__ = ["barrier", "barrier_number", "by", "cause", "changefeed", "count", "former_node", "group", "index", "kind", "next_step", "node", "reason", "server", "severity", "shard_count", "shards", "summary", "table", "unix_ms"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    BARRIER_NUMBER_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FORMER_NODE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    barrier: str
    barrier_number: int
    by: str
    cause: str
    changefeed: str
    count: int
    former_node: str
    group: str
    index: int
    kind: str
    next_step: str
    node: str
    reason: str
    server: str
    severity: _overview_pb2.Severity
    shard_count: int
    shards: _containers.RepeatedScalarFieldContainer[str]
    summary: str
    table: str
    unix_ms: int
    def __init__(self, unix_ms: _Optional[int] = ..., kind: _Optional[str] = ..., severity: _Optional[_Union[_overview_pb2.Severity, str]] = ..., reason: _Optional[str] = ..., summary: _Optional[str] = ..., cause: _Optional[str] = ..., next_step: _Optional[str] = ..., by: _Optional[str] = ..., changefeed: _Optional[str] = ..., group: _Optional[str] = ..., table: _Optional[str] = ..., node: _Optional[str] = ..., server: _Optional[str] = ..., index: _Optional[int] = ..., count: _Optional[int] = ..., shards: _Optional[_Iterable[str]] = ..., shard_count: _Optional[int] = ..., former_node: _Optional[str] = ..., barrier: _Optional[str] = ..., barrier_number: _Optional[int] = ...) -> None: ...

class ListEventsRequest(_message.Message):
    __slots__ = ["changefeed", "group", "kinds", "node", "only_problems", "page_size", "page_token", "read", "since_unix_ms", "until_unix_ms"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    KINDS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ONLY_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    group: str
    kinds: _containers.RepeatedScalarFieldContainer[str]
    node: str
    only_problems: bool
    page_size: int
    page_token: str
    read: _common_pb2.ReadOptions
    since_unix_ms: int
    until_unix_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., since_unix_ms: _Optional[int] = ..., until_unix_ms: _Optional[int] = ..., changefeed: _Optional[str] = ..., group: _Optional[str] = ..., node: _Optional[str] = ..., kinds: _Optional[_Iterable[str]] = ..., only_problems: bool = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListEventsResponse(_message.Message):
    __slots__ = ["events", "header", "next_page_token", "oldest_unix_ms"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OLDEST_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[HistoryEvent]
    header: _common_pb2.ResponseHeader
    next_page_token: str
    oldest_unix_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., events: _Optional[_Iterable[_Union[HistoryEvent, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., oldest_unix_ms: _Optional[int] = ...) -> None: ...

class ListSeriesRequest(_message.Message):
    __slots__ = ["max_points", "names", "read", "since_unix_ms", "until_unix_ms"]
    MAX_POINTS_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SINCE_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    max_points: int
    names: _containers.RepeatedScalarFieldContainer[str]
    read: _common_pb2.ReadOptions
    since_unix_ms: int
    until_unix_ms: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., names: _Optional[_Iterable[str]] = ..., since_unix_ms: _Optional[int] = ..., until_unix_ms: _Optional[int] = ..., max_points: _Optional[int] = ...) -> None: ...

class ListSeriesResponse(_message.Message):
    __slots__ = ["header", "series", "start_unix_ms", "step_ms"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SERIES_FIELD_NUMBER: _ClassVar[int]
    START_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    STEP_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    series: _containers.RepeatedCompositeFieldContainer[Series]
    start_unix_ms: int
    step_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., start_unix_ms: _Optional[int] = ..., step_ms: _Optional[int] = ..., series: _Optional[_Iterable[_Union[Series, _Mapping]]] = ...) -> None: ...

class PullHistoryRequest(_message.Message):
    __slots__ = ["process", "sequence"]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    process: str
    sequence: int
    def __init__(self, process: _Optional[str] = ..., sequence: _Optional[int] = ...) -> None: ...

class PullHistoryResponse(_message.Message):
    __slots__ = ["cluster", "more", "process", "records", "sequence"]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    more: bool
    process: str
    records: bytes
    sequence: int
    def __init__(self, cluster: _Optional[str] = ..., process: _Optional[str] = ..., sequence: _Optional[int] = ..., records: _Optional[bytes] = ..., more: bool = ...) -> None: ...

class Series(_message.Message):
    __slots__ = ["lag_seconds", "name", "retained_wal_bytes", "rows_per_second", "running_shards", "shards", "workers"]
    LAG_SECONDS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RETAINED_WAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    ROWS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    RUNNING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    lag_seconds: _containers.RepeatedScalarFieldContainer[float]
    name: str
    retained_wal_bytes: _containers.RepeatedScalarFieldContainer[float]
    rows_per_second: _containers.RepeatedScalarFieldContainer[float]
    running_shards: _containers.RepeatedScalarFieldContainer[float]
    shards: _containers.RepeatedScalarFieldContainer[float]
    workers: _containers.RepeatedScalarFieldContainer[float]
    def __init__(self, name: _Optional[str] = ..., lag_seconds: _Optional[_Iterable[float]] = ..., rows_per_second: _Optional[_Iterable[float]] = ..., retained_wal_bytes: _Optional[_Iterable[float]] = ..., shards: _Optional[_Iterable[float]] = ..., running_shards: _Optional[_Iterable[float]] = ..., workers: _Optional[_Iterable[float]] = ...) -> None: ...
