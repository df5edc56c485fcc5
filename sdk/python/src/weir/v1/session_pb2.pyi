from weir.v1 import barriers_pb2 as _barriers_pb2
from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import dispatchers_pb2 as _dispatchers_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

BARRIER_ACTION_ARRIVE: BarrierAction
BARRIER_ACTION_CANCEL: BarrierAction
BARRIER_ACTION_FIND: BarrierAction
BARRIER_ACTION_HOLD: BarrierAction
BARRIER_ACTION_PASS: BarrierAction
BARRIER_ACTION_UNSPECIFIED: BarrierAction
BARRIER_ACTION_WRITE: BarrierAction
BARRIER_SAID_ALREADY_COMMITTED: BarrierSaid
BARRIER_SAID_FOUND: BarrierSaid
BARRIER_SAID_NOT_BEGUN: BarrierSaid
BARRIER_SAID_PASSED: BarrierSaid
BARRIER_SAID_STORE_RESTARTED: BarrierSaid
BARRIER_SAID_UNKNOWN: BarrierSaid
BARRIER_SAID_UNSPECIFIED: BarrierSaid
BARRIER_SAID_WAITING: BarrierSaid
BARRIER_SAID_WRITTEN: BarrierSaid
BARRIER_SUPPORT_ACTS: BarrierSupport
BARRIER_SUPPORT_ARRIVES: BarrierSupport
BARRIER_SUPPORT_UNSPECIFIED: BarrierSupport
DESCRIPTOR: _descriptor.FileDescriptor
ORDER_KIND_START: OrderKind
ORDER_KIND_STOP: OrderKind
ORDER_KIND_UNSPECIFIED: OrderKind
ORDER_KIND_WARM_UP: OrderKind
REPORT_ANSWER_CANCELED: ReportAnswer
REPORT_ANSWER_COUNTED: ReportAnswer
REPORT_ANSWER_EARLIER_EVENT_OPEN: ReportAnswer
REPORT_ANSWER_FORGET: ReportAnswer
REPORT_ANSWER_INERT: ReportAnswer
REPORT_ANSWER_MALFORMED: ReportAnswer
REPORT_ANSWER_PASS: ReportAnswer
REPORT_ANSWER_RETRY: ReportAnswer
REPORT_ANSWER_SET_MISMATCH: ReportAnswer
REPORT_ANSWER_SPEC_MISMATCH: ReportAnswer
REPORT_ANSWER_STALE: ReportAnswer
REPORT_ANSWER_STALE_PERMISSION: ReportAnswer
REPORT_ANSWER_UNSPECIFIED: ReportAnswer
REPORT_ANSWER_UNWRITTEN: ReportAnswer
REPORT_KIND_RUNNING: ReportKind
REPORT_KIND_START_FAILED: ReportKind
REPORT_KIND_STOPPED: ReportKind
REPORT_KIND_UNSPECIFIED: ReportKind
REPORT_KIND_WARM: ReportKind
STOP_CAUSE_GROUP_REMOVED: StopCause
STOP_CAUSE_MOVE: StopCause
STOP_CAUSE_PARK: StopCause
STOP_CAUSE_PAUSE: StopCause
STOP_CAUSE_SHARD_REMOVED: StopCause
STOP_CAUSE_UNSPECIFIED: StopCause

class Ack(_message.Message):
    __slots__ = ["elapsed_ns", "handing_over", "index", "members_hash", "next_heartbeat_ms", "seq", "term"]
    ELAPSED_NS_FIELD_NUMBER: _ClassVar[int]
    HANDING_OVER_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_HASH_FIELD_NUMBER: _ClassVar[int]
    NEXT_HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    elapsed_ns: int
    handing_over: bool
    index: int
    members_hash: int
    next_heartbeat_ms: int
    seq: int
    term: int
    def __init__(self, seq: _Optional[int] = ..., term: _Optional[int] = ..., index: _Optional[int] = ..., elapsed_ns: _Optional[int] = ..., handing_over: bool = ..., next_heartbeat_ms: _Optional[int] = ..., members_hash: _Optional[int] = ...) -> None: ...

class AskBarriers(_message.Message):
    __slots__ = ["key"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: BarrierKey
    def __init__(self, key: _Optional[_Union[BarrierKey, _Mapping]] = ...) -> None: ...

class AskList(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class BarrierAnswer(_message.Message):
    __slots__ = ["answers", "index", "seq", "term"]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedScalarFieldContainer[ReportAnswer]
    index: int
    seq: int
    term: int
    def __init__(self, term: _Optional[int] = ..., index: _Optional[int] = ..., seq: _Optional[int] = ..., answers: _Optional[_Iterable[_Union[ReportAnswer, str]]] = ...) -> None: ...

class BarrierKey(_message.Message):
    __slots__ = ["at", "changefeed_id", "run"]
    AT_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_ID_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    changefeed_id: int
    run: int
    def __init__(self, changefeed_id: _Optional[int] = ..., run: _Optional[int] = ..., at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class BarrierOrder(_message.Message):
    __slots__ = ["action", "all", "arrivals", "checkpoint", "key", "moves", "name", "newest_token", "owner_tokens", "pairs", "permission", "set_hash", "spared", "tables", "token", "traced", "watermark"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    ARRIVALS_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NEWEST_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OWNER_TOKENS_FIELD_NUMBER: _ClassVar[int]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELD_NUMBER: _ClassVar[int]
    SPARED_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRACED_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    action: BarrierAction
    all: bool
    arrivals: _containers.RepeatedCompositeFieldContainer[_barriers_pb2.Arrival]
    checkpoint: bool
    key: BarrierKey
    moves: _containers.RepeatedCompositeFieldContainer[TableMove]
    name: str
    newest_token: int
    owner_tokens: _containers.RepeatedScalarFieldContainer[int]
    pairs: _containers.RepeatedCompositeFieldContainer[Pair]
    permission: int
    set_hash: int
    spared: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    tables: _containers.RepeatedCompositeFieldContainer[_tables_pb2.TableRef]
    token: int
    traced: bool
    watermark: int
    def __init__(self, key: _Optional[_Union[BarrierKey, _Mapping]] = ..., action: _Optional[_Union[BarrierAction, str]] = ..., permission: _Optional[int] = ..., pairs: _Optional[_Iterable[_Union[Pair, _Mapping]]] = ..., all: bool = ..., set_hash: _Optional[int] = ..., tables: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., spared: _Optional[_Iterable[_Union[_tables_pb2.TableRef, _Mapping]]] = ..., traced: bool = ..., moves: _Optional[_Iterable[_Union[TableMove, _Mapping]]] = ..., name: _Optional[str] = ..., arrivals: _Optional[_Iterable[_Union[_barriers_pb2.Arrival, _Mapping]]] = ..., token: _Optional[int] = ..., watermark: _Optional[int] = ..., owner_tokens: _Optional[_Iterable[int]] = ..., newest_token: _Optional[int] = ..., checkpoint: bool = ...) -> None: ...

class BarrierReport(_message.Message):
    __slots__ = ["all", "earlier", "key", "name", "pairs", "permission", "server_runs", "set_hash", "spec", "traces", "values", "what"]
    ALL_FIELD_NUMBER: _ClassVar[int]
    EARLIER_FIELD_NUMBER: _ClassVar[int]
    EXCEPT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    SERVER_RUNS_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    TRACES_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    all: bool
    earlier: _common_pb2.Position
    key: BarrierKey
    name: str
    pairs: _containers.RepeatedCompositeFieldContainer[Pair]
    permission: int
    server_runs: _containers.RepeatedScalarFieldContainer[str]
    set_hash: int
    spec: _barriers_pb2.BarrierSpec
    traces: _containers.RepeatedCompositeFieldContainer[TableTrace]
    values: _containers.RepeatedScalarFieldContainer[str]
    what: BarrierSaid
    def __init__(self, key: _Optional[_Union[BarrierKey, _Mapping]] = ..., what: _Optional[_Union[BarrierSaid, str]] = ..., pairs: _Optional[_Iterable[_Union[Pair, _Mapping]]] = ..., all: bool = ..., set_hash: _Optional[int] = ..., permission: _Optional[int] = ..., earlier: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., spec: _Optional[_Union[_barriers_pb2.BarrierSpec, _Mapping]] = ..., traces: _Optional[_Iterable[_Union[TableTrace, _Mapping]]] = ..., name: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ..., server_runs: _Optional[_Iterable[str]] = ..., **kwargs) -> None: ...

class BarrierReports(_message.Message):
    __slots__ = ["reports", "seq"]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    reports: _containers.RepeatedCompositeFieldContainer[BarrierReport]
    seq: int
    def __init__(self, seq: _Optional[int] = ..., reports: _Optional[_Iterable[_Union[BarrierReport, _Mapping]]] = ...) -> None: ...

class Close(_message.Message):
    __slots__ = ["leader", "reason", "text"]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    leader: str
    reason: str
    text: str
    def __init__(self, reason: _Optional[str] = ..., text: _Optional[str] = ..., leader: _Optional[str] = ...) -> None: ...

class Crew(_message.Message):
    __slots__ = ["changefeed_id", "minimum", "set_hash", "slowest"]
    CHANGEFEED_ID_FIELD_NUMBER: _ClassVar[int]
    MINIMUM_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELD_NUMBER: _ClassVar[int]
    SLOWEST_FIELD_NUMBER: _ClassVar[int]
    changefeed_id: int
    minimum: _common_pb2.Position
    set_hash: int
    slowest: int
    def __init__(self, changefeed_id: _Optional[int] = ..., set_hash: _Optional[int] = ..., minimum: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., slowest: _Optional[int] = ...) -> None: ...

class GoodbyeRequest(_message.Message):
    __slots__ = ["header", "incarnation", "node", "stopped"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    incarnation: int
    node: str
    stopped: _containers.RepeatedCompositeFieldContainer[PlacementPosition]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., stopped: _Optional[_Iterable[_Union[PlacementPosition, _Mapping]]] = ...) -> None: ...

class GoodbyeResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ["crews", "dispatchers", "gate_open", "gate_reason", "highest_generation", "leaving", "newest_ack", "orders_index", "orders_term", "progress", "seq", "set_hash", "traffic", "watchers", "works"]
    CREWS_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    GATE_OPEN_FIELD_NUMBER: _ClassVar[int]
    GATE_REASON_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_GENERATION_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    NEWEST_ACK_FIELD_NUMBER: _ClassVar[int]
    ORDERS_INDEX_FIELD_NUMBER: _ClassVar[int]
    ORDERS_TERM_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    WATCHERS_FIELD_NUMBER: _ClassVar[int]
    WORKS_FIELD_NUMBER: _ClassVar[int]
    crews: _containers.RepeatedCompositeFieldContainer[Crew]
    dispatchers: int
    gate_open: bool
    gate_reason: str
    highest_generation: int
    leaving: bool
    newest_ack: int
    orders_index: int
    orders_term: int
    progress: _containers.RepeatedCompositeFieldContainer[_dispatchers_pb2.Progress]
    seq: int
    set_hash: int
    traffic: Traffic
    watchers: Watchers
    works: bool
    def __init__(self, seq: _Optional[int] = ..., gate_open: bool = ..., gate_reason: _Optional[str] = ..., newest_ack: _Optional[int] = ..., orders_term: _Optional[int] = ..., orders_index: _Optional[int] = ..., set_hash: _Optional[int] = ..., dispatchers: _Optional[int] = ..., highest_generation: _Optional[int] = ..., progress: _Optional[_Iterable[_Union[_dispatchers_pb2.Progress, _Mapping]]] = ..., crews: _Optional[_Iterable[_Union[Crew, _Mapping]]] = ..., leaving: bool = ..., traffic: _Optional[_Union[Traffic, _Mapping]] = ..., watchers: _Optional[_Union[Watchers, _Mapping]] = ..., works: bool = ...) -> None: ...

class Hello(_message.Message):
    __slots__ = ["capabilities", "cluster", "incarnation", "node", "protocol", "sink_schemes", "source_schemes", "version"]
    CAPABILITIES_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    SINK_SCHEMES_FIELD_NUMBER: _ClassVar[int]
    SOURCE_SCHEMES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    capabilities: _containers.RepeatedScalarFieldContainer[str]
    cluster: str
    incarnation: int
    node: str
    protocol: int
    sink_schemes: _containers.RepeatedScalarFieldContainer[str]
    source_schemes: _containers.RepeatedScalarFieldContainer[str]
    version: str
    def __init__(self, cluster: _Optional[str] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., protocol: _Optional[int] = ..., source_schemes: _Optional[_Iterable[str]] = ..., sink_schemes: _Optional[_Iterable[str]] = ..., version: _Optional[str] = ..., capabilities: _Optional[_Iterable[str]] = ...) -> None: ...

class Order(_message.Message):
    __slots__ = ["dispatcher", "epoch", "kind", "operator", "stop_cause", "work"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    STOP_CAUSE_FIELD_NUMBER: _ClassVar[int]
    WORK_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    epoch: int
    kind: OrderKind
    operator: int
    stop_cause: StopCause
    work: Work
    def __init__(self, kind: _Optional[_Union[OrderKind, str]] = ..., dispatcher: _Optional[int] = ..., epoch: _Optional[int] = ..., operator: _Optional[int] = ..., work: _Optional[_Union[Work, _Mapping]] = ..., stop_cause: _Optional[_Union[StopCause, str]] = ...) -> None: ...

class Orders(_message.Message):
    __slots__ = ["barriers", "index", "more", "orders", "term"]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    ORDERS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    barriers: _containers.RepeatedCompositeFieldContainer[BarrierOrder]
    index: int
    more: bool
    orders: _containers.RepeatedCompositeFieldContainer[Order]
    term: int
    def __init__(self, term: _Optional[int] = ..., index: _Optional[int] = ..., orders: _Optional[_Iterable[_Union[Order, _Mapping]]] = ..., more: bool = ..., barriers: _Optional[_Iterable[_Union[BarrierOrder, _Mapping]]] = ...) -> None: ...

class Pair(_message.Message):
    __slots__ = ["dispatcher", "epoch"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    epoch: int
    def __init__(self, dispatcher: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class PairList(_message.Message):
    __slots__ = ["pairs"]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    pairs: _containers.RepeatedCompositeFieldContainer[Pair]
    def __init__(self, pairs: _Optional[_Iterable[_Union[Pair, _Mapping]]] = ...) -> None: ...

class PlacementPosition(_message.Message):
    __slots__ = ["dispatcher", "epoch", "position"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    epoch: int
    position: _common_pb2.Position
    def __init__(self, dispatcher: _Optional[int] = ..., epoch: _Optional[int] = ..., position: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class PlacementReport(_message.Message):
    __slots__ = ["detail", "fatal", "newer_token", "notes", "parts", "placement", "reason", "what"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    FATAL_FIELD_NUMBER: _ClassVar[int]
    NEWER_TOKEN_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    detail: str
    fatal: bool
    newer_token: int
    notes: str
    parts: _common_pb2.ErrorParts
    placement: PlacementPosition
    reason: str
    what: ReportKind
    def __init__(self, placement: _Optional[_Union[PlacementPosition, _Mapping]] = ..., what: _Optional[_Union[ReportKind, str]] = ..., reason: _Optional[str] = ..., detail: _Optional[str] = ..., fatal: bool = ..., parts: _Optional[_Union[_common_pb2.ErrorParts, _Mapping]] = ..., newer_token: _Optional[int] = ..., notes: _Optional[str] = ...) -> None: ...

class RegisterRequest(_message.Message):
    __slots__ = ["address", "barriers", "boot_id", "checkpoint_every_ms", "checkpoints", "clock_class", "cluster", "failsafe_ms", "gone", "group", "header", "highest_generation", "labels", "lease_ms", "lock_device", "lock_inode", "node", "protocol", "receipts", "resizable", "warm_up_ms", "weight"]
    class LabelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_CLASS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    FAILSAFE_MS_FIELD_NUMBER: _ClassVar[int]
    GONE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HIGHEST_GENERATION_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    LOCK_DEVICE_FIELD_NUMBER: _ClassVar[int]
    LOCK_INODE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    RECEIPTS_FIELD_NUMBER: _ClassVar[int]
    RESIZABLE_FIELD_NUMBER: _ClassVar[int]
    WARM_UP_MS_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    address: str
    barriers: BarrierSupport
    boot_id: str
    checkpoint_every_ms: int
    checkpoints: BarrierSupport
    clock_class: int
    cluster: str
    failsafe_ms: int
    gone: int
    group: str
    header: _common_pb2.RequestHeader
    highest_generation: int
    labels: _containers.ScalarMap[str, str]
    lease_ms: int
    lock_device: int
    lock_inode: int
    node: str
    protocol: int
    receipts: bool
    resizable: bool
    warm_up_ms: int
    weight: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., cluster: _Optional[str] = ..., node: _Optional[str] = ..., address: _Optional[str] = ..., lease_ms: _Optional[int] = ..., clock_class: _Optional[int] = ..., protocol: _Optional[int] = ..., boot_id: _Optional[str] = ..., lock_device: _Optional[int] = ..., lock_inode: _Optional[int] = ..., highest_generation: _Optional[int] = ..., gone: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., weight: _Optional[int] = ..., group: _Optional[str] = ..., warm_up_ms: _Optional[int] = ..., resizable: bool = ..., receipts: bool = ..., failsafe_ms: _Optional[int] = ..., barriers: _Optional[_Union[BarrierSupport, str]] = ..., checkpoints: _Optional[_Union[BarrierSupport, str]] = ..., checkpoint_every_ms: _Optional[int] = ...) -> None: ...

class RegisterResponse(_message.Message):
    __slots__ = ["barriers", "checkpoints", "cluster", "failsafe_ms", "group", "header", "heartbeat_ms", "incarnation", "lease_ms", "tick_ms"]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    FAILSAFE_MS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    TICK_MS_FIELD_NUMBER: _ClassVar[int]
    barriers: bool
    checkpoints: bool
    cluster: str
    failsafe_ms: int
    group: str
    header: _common_pb2.ResponseHeader
    heartbeat_ms: int
    incarnation: int
    lease_ms: int
    tick_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., cluster: _Optional[str] = ..., incarnation: _Optional[int] = ..., lease_ms: _Optional[int] = ..., tick_ms: _Optional[int] = ..., heartbeat_ms: _Optional[int] = ..., group: _Optional[str] = ..., failsafe_ms: _Optional[int] = ..., barriers: bool = ..., checkpoints: bool = ...) -> None: ...

class Release(_message.Message):
    __slots__ = ["changefeed", "run", "watermark"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    WATERMARK_FIELD_NUMBER: _ClassVar[int]
    changefeed: int
    run: int
    watermark: _common_pb2.Position
    def __init__(self, changefeed: _Optional[int] = ..., run: _Optional[int] = ..., watermark: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class Report(_message.Message):
    __slots__ = ["reports"]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    reports: _containers.RepeatedCompositeFieldContainer[PlacementReport]
    def __init__(self, reports: _Optional[_Iterable[_Union[PlacementReport, _Mapping]]] = ...) -> None: ...

class ReportAck(_message.Message):
    __slots__ = ["index", "pairs", "term"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    PAIRS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    index: int
    pairs: _containers.RepeatedCompositeFieldContainer[ReportedPair]
    term: int
    def __init__(self, term: _Optional[int] = ..., index: _Optional[int] = ..., pairs: _Optional[_Iterable[_Union[ReportedPair, _Mapping]]] = ...) -> None: ...

class ReportExitRequest(_message.Message):
    __slots__ = ["boot_id", "cause", "header", "incarnation", "node", "shard"]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    boot_id: str
    cause: str
    header: _common_pb2.RequestHeader
    incarnation: int
    node: str
    shard: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., node: _Optional[str] = ..., incarnation: _Optional[int] = ..., boot_id: _Optional[str] = ..., shard: _Optional[str] = ..., cause: _Optional[str] = ...) -> None: ...

class ReportExitResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class ReportedPair(_message.Message):
    __slots__ = ["pair", "what"]
    PAIR_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    pair: Pair
    what: ReportKind
    def __init__(self, pair: _Optional[_Union[Pair, _Mapping]] = ..., what: _Optional[_Union[ReportKind, str]] = ...) -> None: ...

class SessionRequest(_message.Message):
    __slots__ = ["barrier_reports", "heartbeat", "hello", "list", "report"]
    BARRIER_REPORTS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    HELLO_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    barrier_reports: BarrierReports
    heartbeat: Heartbeat
    hello: Hello
    list: PairList
    report: Report
    def __init__(self, hello: _Optional[_Union[Hello, _Mapping]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., report: _Optional[_Union[Report, _Mapping]] = ..., list: _Optional[_Union[PairList, _Mapping]] = ..., barrier_reports: _Optional[_Union[BarrierReports, _Mapping]] = ...) -> None: ...

class SessionResponse(_message.Message):
    __slots__ = ["ack", "ask_barriers", "ask_list", "barrier_answer", "close", "orders", "release", "report_ack"]
    ACK_FIELD_NUMBER: _ClassVar[int]
    ASK_BARRIERS_FIELD_NUMBER: _ClassVar[int]
    ASK_LIST_FIELD_NUMBER: _ClassVar[int]
    BARRIER_ANSWER_FIELD_NUMBER: _ClassVar[int]
    CLOSE_FIELD_NUMBER: _ClassVar[int]
    ORDERS_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    REPORT_ACK_FIELD_NUMBER: _ClassVar[int]
    ack: Ack
    ask_barriers: AskBarriers
    ask_list: AskList
    barrier_answer: BarrierAnswer
    close: Close
    orders: Orders
    release: Release
    report_ack: ReportAck
    def __init__(self, ack: _Optional[_Union[Ack, _Mapping]] = ..., orders: _Optional[_Union[Orders, _Mapping]] = ..., report_ack: _Optional[_Union[ReportAck, _Mapping]] = ..., ask_list: _Optional[_Union[AskList, _Mapping]] = ..., close: _Optional[_Union[Close, _Mapping]] = ..., barrier_answer: _Optional[_Union[BarrierAnswer, _Mapping]] = ..., ask_barriers: _Optional[_Union[AskBarriers, _Mapping]] = ..., release: _Optional[_Union[Release, _Mapping]] = ...) -> None: ...

class TableMove(_message.Message):
    __slots__ = ["source_id", "to"]
    FROM_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    source_id: int
    to: _tables_pb2.TableRef
    def __init__(self, source_id: _Optional[int] = ..., to: _Optional[_Union[_tables_pb2.TableRef, _Mapping]] = ..., **kwargs) -> None: ...

class TableTrace(_message.Message):
    __slots__ = ["observed", "source_id", "to"]
    FROM_FIELD_NUMBER: _ClassVar[int]
    OBSERVED_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    observed: bool
    source_id: int
    to: int
    def __init__(self, source_id: _Optional[int] = ..., to: _Optional[int] = ..., observed: bool = ..., **kwargs) -> None: ...

class Traffic(_message.Message):
    __slots__ = ["detail", "errors", "failing_keys", "failing_shards", "received", "requests", "unreached"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    FAILING_KEYS_FIELD_NUMBER: _ClassVar[int]
    FAILING_SHARDS_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    UNREACHED_FIELD_NUMBER: _ClassVar[int]
    detail: str
    errors: int
    failing_keys: int
    failing_shards: int
    received: int
    requests: int
    unreached: _containers.RepeatedCompositeFieldContainer[Unreached]
    def __init__(self, requests: _Optional[int] = ..., errors: _Optional[int] = ..., received: _Optional[int] = ..., failing_shards: _Optional[int] = ..., failing_keys: _Optional[int] = ..., detail: _Optional[str] = ..., unreached: _Optional[_Iterable[_Union[Unreached, _Mapping]]] = ...) -> None: ...

class Unreached(_message.Message):
    __slots__ = ["address", "detail", "node"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    address: str
    detail: str
    node: str
    def __init__(self, node: _Optional[str] = ..., address: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...

class Watchers(_message.Message):
    __slots__ = ["lag_limit_ms", "progress_deadline_ms", "transactions"]
    LAG_LIMIT_MS_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    TRANSACTIONS_FIELD_NUMBER: _ClassVar[int]
    lag_limit_ms: int
    progress_deadline_ms: int
    transactions: bool
    def __init__(self, transactions: bool = ..., progress_deadline_ms: _Optional[int] = ..., lag_limit_ms: _Optional[int] = ...) -> None: ...

class Work(_message.Message):
    __slots__ = ["barrier", "changefeed", "changefeed_id", "cursors", "group", "notes", "origin", "predecessors", "run", "schema", "shard", "shard_count", "sink", "sink_fenced", "sink_max_write_ms", "source", "source_id", "span", "start", "sync_point_after", "sync_point_every", "table", "table_id", "trigger"]
    BARRIER_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_ID_FIELD_NUMBER: _ClassVar[int]
    CURSORS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    PREDECESSORS_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SINK_FENCED_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    SINK_MAX_WRITE_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    SYNC_POINT_AFTER_FIELD_NUMBER: _ClassVar[int]
    SYNC_POINT_EVERY_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TABLE_ID_FIELD_NUMBER: _ClassVar[int]
    TRIGGER_FIELD_NUMBER: _ClassVar[int]
    barrier: BarrierOrder
    changefeed: str
    changefeed_id: int
    cursors: str
    group: str
    notes: str
    origin: _common_pb2.Position
    predecessors: str
    run: int
    schema: str
    shard: str
    shard_count: int
    sink: str
    sink_fenced: bool
    sink_max_write_ms: int
    source: str
    source_id: int
    span: _common_pb2.Span
    start: _common_pb2.Position
    sync_point_after: _common_pb2.Position
    sync_point_every: int
    table: str
    table_id: int
    trigger: bool
    def __init__(self, changefeed: _Optional[str] = ..., run: _Optional[int] = ..., source: _Optional[str] = ..., sink: _Optional[str] = ..., sink_fenced: bool = ..., sink_max_write_ms: _Optional[int] = ..., schema: _Optional[str] = ..., table: _Optional[str] = ..., table_id: _Optional[int] = ..., span: _Optional[_Union[_common_pb2.Span, _Mapping]] = ..., start: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., changefeed_id: _Optional[int] = ..., trigger: bool = ..., sync_point_every: _Optional[int] = ..., sync_point_after: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., origin: _Optional[_Union[_common_pb2.Position, _Mapping]] = ..., group: _Optional[str] = ..., shard: _Optional[str] = ..., shard_count: _Optional[int] = ..., source_id: _Optional[int] = ..., predecessors: _Optional[str] = ..., cursors: _Optional[str] = ..., notes: _Optional[str] = ..., barrier: _Optional[_Union[BarrierOrder, _Mapping]] = ...) -> None: ...

class BarrierSupport(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ReportKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class BarrierSaid(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class OrderKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class StopCause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class BarrierAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ReportAnswer(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
