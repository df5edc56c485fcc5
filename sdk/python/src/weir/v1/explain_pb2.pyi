from weir.v1 import barriers_pb2 as _barriers_pb2
from weir.v1 import changefeeds_pb2 as _changefeeds_pb2
from weir.v1 import cluster_pb2 as _cluster_pb2
from weir.v1 import common_pb2 as _common_pb2
from weir.v1 import group_barriers_pb2 as _group_barriers_pb2
from weir.v1 import groups_pb2 as _groups_pb2
from weir.v1 import monitoring_pb2 as _monitoring_pb2
from weir.v1 import nodes_pb2 as _nodes_pb2
from weir.v1 import operators_pb2 as _operators_pb2
from weir.v1 import scheduling_pb2 as _scheduling_pb2
from weir.v1 import session_pb2 as _session_pb2
from weir.v1 import tables_pb2 as _tables_pb2
from weir.v1 import verifications_pb2 as _verifications_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DryRunRequest(_message.Message):
    __slots__ = ["add_tables", "admit_many", "admit_operator", "announce_server", "at_index", "cancel_barrier", "cancel_operator", "change_shards", "clear_drain", "configure_node", "copy_tables", "create_changefeed", "create_group", "decide_barrier", "drop_tables", "fence_node", "goodbye", "migrate_changefeed", "pause_changefeed", "pause_group", "pin_dispatcher", "read", "register", "remove_changefeed", "remove_group", "remove_node", "request_barrier", "reshard", "resize_group", "resume_changefeed", "resume_group", "schedule_verification", "set_lag_threshold", "set_placement_rules", "set_policy", "start_drain", "update_changefeed", "update_group"]
    ADD_TABLES_FIELD_NUMBER: _ClassVar[int]
    ADMIT_MANY_FIELD_NUMBER: _ClassVar[int]
    ADMIT_OPERATOR_FIELD_NUMBER: _ClassVar[int]
    ANNOUNCE_SERVER_FIELD_NUMBER: _ClassVar[int]
    AT_INDEX_FIELD_NUMBER: _ClassVar[int]
    CANCEL_BARRIER_FIELD_NUMBER: _ClassVar[int]
    CANCEL_OPERATOR_FIELD_NUMBER: _ClassVar[int]
    CHANGE_SHARDS_FIELD_NUMBER: _ClassVar[int]
    CLEAR_DRAIN_FIELD_NUMBER: _ClassVar[int]
    CONFIGURE_NODE_FIELD_NUMBER: _ClassVar[int]
    COPY_TABLES_FIELD_NUMBER: _ClassVar[int]
    CREATE_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    CREATE_GROUP_FIELD_NUMBER: _ClassVar[int]
    DECIDE_BARRIER_FIELD_NUMBER: _ClassVar[int]
    DROP_TABLES_FIELD_NUMBER: _ClassVar[int]
    FENCE_NODE_FIELD_NUMBER: _ClassVar[int]
    GOODBYE_FIELD_NUMBER: _ClassVar[int]
    MIGRATE_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    PAUSE_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    PAUSE_GROUP_FIELD_NUMBER: _ClassVar[int]
    PIN_DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    REGISTER_FIELD_NUMBER: _ClassVar[int]
    REMOVE_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    REMOVE_GROUP_FIELD_NUMBER: _ClassVar[int]
    REMOVE_NODE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_BARRIER_FIELD_NUMBER: _ClassVar[int]
    RESHARD_FIELD_NUMBER: _ClassVar[int]
    RESIZE_GROUP_FIELD_NUMBER: _ClassVar[int]
    RESUME_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    RESUME_GROUP_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    SET_LAG_THRESHOLD_FIELD_NUMBER: _ClassVar[int]
    SET_PLACEMENT_RULES_FIELD_NUMBER: _ClassVar[int]
    SET_POLICY_FIELD_NUMBER: _ClassVar[int]
    START_DRAIN_FIELD_NUMBER: _ClassVar[int]
    UPDATE_CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    UPDATE_GROUP_FIELD_NUMBER: _ClassVar[int]
    add_tables: _tables_pb2.AddTablesRequest
    admit_many: _operators_pb2.AdmitManyRequest
    admit_operator: _operators_pb2.AdmitOperatorRequest
    announce_server: _cluster_pb2.AnnounceServerRequest
    at_index: int
    cancel_barrier: _group_barriers_pb2.CancelBarrierRequest
    cancel_operator: _operators_pb2.CancelOperatorRequest
    change_shards: _groups_pb2.ChangeShardsRequest
    clear_drain: _nodes_pb2.ClearDrainRequest
    configure_node: _scheduling_pb2.ConfigureNodeRequest
    copy_tables: _tables_pb2.CopyTablesRequest
    create_changefeed: _changefeeds_pb2.CreateChangefeedRequest
    create_group: _groups_pb2.CreateGroupRequest
    decide_barrier: _barriers_pb2.DecideBarrierRequest
    drop_tables: _tables_pb2.DropTablesRequest
    fence_node: _nodes_pb2.FenceNodeRequest
    goodbye: _session_pb2.GoodbyeRequest
    migrate_changefeed: _changefeeds_pb2.MigrateChangefeedRequest
    pause_changefeed: _changefeeds_pb2.PauseChangefeedRequest
    pause_group: _groups_pb2.PauseGroupRequest
    pin_dispatcher: _scheduling_pb2.PinDispatcherRequest
    read: _common_pb2.ReadOptions
    register: _session_pb2.RegisterRequest
    remove_changefeed: _changefeeds_pb2.RemoveChangefeedRequest
    remove_group: _groups_pb2.RemoveGroupRequest
    remove_node: _scheduling_pb2.RemoveNodeRequest
    request_barrier: _group_barriers_pb2.RequestBarrierRequest
    reshard: _groups_pb2.ReshardRequest
    resize_group: _groups_pb2.ResizeGroupRequest
    resume_changefeed: _changefeeds_pb2.ResumeChangefeedRequest
    resume_group: _groups_pb2.ResumeGroupRequest
    schedule_verification: _verifications_pb2.ScheduleVerificationRequest
    set_lag_threshold: _monitoring_pb2.SetLagThresholdRequest
    set_placement_rules: _scheduling_pb2.SetPlacementRulesRequest
    set_policy: _cluster_pb2.SetPolicyRequest
    start_drain: _nodes_pb2.StartDrainRequest
    update_changefeed: _changefeeds_pb2.UpdateChangefeedRequest
    update_group: _groups_pb2.UpdateGroupRequest
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., at_index: _Optional[int] = ..., create_changefeed: _Optional[_Union[_changefeeds_pb2.CreateChangefeedRequest, _Mapping]] = ..., update_changefeed: _Optional[_Union[_changefeeds_pb2.UpdateChangefeedRequest, _Mapping]] = ..., pause_changefeed: _Optional[_Union[_changefeeds_pb2.PauseChangefeedRequest, _Mapping]] = ..., resume_changefeed: _Optional[_Union[_changefeeds_pb2.ResumeChangefeedRequest, _Mapping]] = ..., remove_changefeed: _Optional[_Union[_changefeeds_pb2.RemoveChangefeedRequest, _Mapping]] = ..., add_tables: _Optional[_Union[_tables_pb2.AddTablesRequest, _Mapping]] = ..., drop_tables: _Optional[_Union[_tables_pb2.DropTablesRequest, _Mapping]] = ..., admit_operator: _Optional[_Union[_operators_pb2.AdmitOperatorRequest, _Mapping]] = ..., admit_many: _Optional[_Union[_operators_pb2.AdmitManyRequest, _Mapping]] = ..., cancel_operator: _Optional[_Union[_operators_pb2.CancelOperatorRequest, _Mapping]] = ..., decide_barrier: _Optional[_Union[_barriers_pb2.DecideBarrierRequest, _Mapping]] = ..., fence_node: _Optional[_Union[_nodes_pb2.FenceNodeRequest, _Mapping]] = ..., start_drain: _Optional[_Union[_nodes_pb2.StartDrainRequest, _Mapping]] = ..., clear_drain: _Optional[_Union[_nodes_pb2.ClearDrainRequest, _Mapping]] = ..., set_policy: _Optional[_Union[_cluster_pb2.SetPolicyRequest, _Mapping]] = ..., register: _Optional[_Union[_session_pb2.RegisterRequest, _Mapping]] = ..., goodbye: _Optional[_Union[_session_pb2.GoodbyeRequest, _Mapping]] = ..., announce_server: _Optional[_Union[_cluster_pb2.AnnounceServerRequest, _Mapping]] = ..., copy_tables: _Optional[_Union[_tables_pb2.CopyTablesRequest, _Mapping]] = ..., migrate_changefeed: _Optional[_Union[_changefeeds_pb2.MigrateChangefeedRequest, _Mapping]] = ..., schedule_verification: _Optional[_Union[_verifications_pb2.ScheduleVerificationRequest, _Mapping]] = ..., configure_node: _Optional[_Union[_scheduling_pb2.ConfigureNodeRequest, _Mapping]] = ..., remove_node: _Optional[_Union[_scheduling_pb2.RemoveNodeRequest, _Mapping]] = ..., set_placement_rules: _Optional[_Union[_scheduling_pb2.SetPlacementRulesRequest, _Mapping]] = ..., pin_dispatcher: _Optional[_Union[_scheduling_pb2.PinDispatcherRequest, _Mapping]] = ..., create_group: _Optional[_Union[_groups_pb2.CreateGroupRequest, _Mapping]] = ..., update_group: _Optional[_Union[_groups_pb2.UpdateGroupRequest, _Mapping]] = ..., change_shards: _Optional[_Union[_groups_pb2.ChangeShardsRequest, _Mapping]] = ..., pause_group: _Optional[_Union[_groups_pb2.PauseGroupRequest, _Mapping]] = ..., resume_group: _Optional[_Union[_groups_pb2.ResumeGroupRequest, _Mapping]] = ..., remove_group: _Optional[_Union[_groups_pb2.RemoveGroupRequest, _Mapping]] = ..., set_lag_threshold: _Optional[_Union[_monitoring_pb2.SetLagThresholdRequest, _Mapping]] = ..., resize_group: _Optional[_Union[_groups_pb2.ResizeGroupRequest, _Mapping]] = ..., reshard: _Optional[_Union[_groups_pb2.ReshardRequest, _Mapping]] = ..., request_barrier: _Optional[_Union[_group_barriers_pb2.RequestBarrierRequest, _Mapping]] = ..., cancel_barrier: _Optional[_Union[_group_barriers_pb2.CancelBarrierRequest, _Mapping]] = ...) -> None: ...

class DryRunResponse(_message.Message):
    __slots__ = ["also_ends", "at_index", "header", "verdict"]
    ALSO_ENDS_FIELD_NUMBER: _ClassVar[int]
    AT_INDEX_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    also_ends: _containers.RepeatedScalarFieldContainer[str]
    at_index: int
    header: _common_pb2.ResponseHeader
    verdict: Verdict
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., at_index: _Optional[int] = ..., verdict: _Optional[_Union[Verdict, _Mapping]] = ..., also_ends: _Optional[_Iterable[str]] = ...) -> None: ...

class ExplainBarrierRequest(_message.Message):
    __slots__ = ["at", "changefeed", "read", "run"]
    AT_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    at: _common_pb2.Position
    changefeed: str
    read: _common_pb2.ReadOptions
    run: int
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., run: _Optional[int] = ..., at: _Optional[_Union[_common_pb2.Position, _Mapping]] = ...) -> None: ...

class ExplainBarrierResponse(_message.Message):
    __slots__ = ["explanation", "header"]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    explanation: Explanation
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., explanation: _Optional[_Union[Explanation, _Mapping]] = ...) -> None: ...

class ExplainDispatcherRequest(_message.Message):
    __slots__ = ["dispatcher", "read"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., dispatcher: _Optional[int] = ...) -> None: ...

class ExplainDispatcherResponse(_message.Message):
    __slots__ = ["explanation", "header", "placement"]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    explanation: Explanation
    header: _common_pb2.ResponseHeader
    placement: PlacementExplanation
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., explanation: _Optional[_Union[Explanation, _Mapping]] = ..., placement: _Optional[_Union[PlacementExplanation, _Mapping]] = ...) -> None: ...

class ExplainOperatorRequest(_message.Message):
    __slots__ = ["op_id", "read"]
    OP_ID_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    op_id: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., op_id: _Optional[int] = ...) -> None: ...

class ExplainOperatorResponse(_message.Message):
    __slots__ = ["explanation", "header"]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    explanation: Explanation
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., explanation: _Optional[_Union[Explanation, _Mapping]] = ...) -> None: ...

class ExplainRequestRequest(_message.Message):
    __slots__ = ["fingerprint", "read", "request_id"]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    fingerprint: str
    read: _common_pb2.ReadOptions
    request_id: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., request_id: _Optional[str] = ..., fingerprint: _Optional[str] = ...) -> None: ...

class ExplainRequestResponse(_message.Message):
    __slots__ = ["answered_ms", "fingerprint_matches", "header", "request_time_ms", "verdict"]
    ANSWERED_MS_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_MATCHES_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    answered_ms: int
    fingerprint_matches: bool
    header: _common_pb2.ResponseHeader
    request_time_ms: int
    verdict: Verdict
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., verdict: _Optional[_Union[Verdict, _Mapping]] = ..., request_time_ms: _Optional[int] = ..., answered_ms: _Optional[int] = ..., fingerprint_matches: bool = ...) -> None: ...

class Explanation(_message.Message):
    __slots__ = ["lines", "subject"]
    LINES_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    lines: _containers.RepeatedCompositeFieldContainer[ExplanationLine]
    subject: str
    def __init__(self, subject: _Optional[str] = ..., lines: _Optional[_Iterable[_Union[ExplanationLine, _Mapping]]] = ...) -> None: ...

class ExplanationLine(_message.Message):
    __slots__ = ["by", "index", "text"]
    BY_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    by: str
    index: int
    text: str
    def __init__(self, index: _Optional[int] = ..., by: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class GetStateAtRequest(_message.Message):
    __slots__ = ["index", "read"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    index: int
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., index: _Optional[int] = ...) -> None: ...

class GetStateAtResponse(_message.Message):
    __slots__ = ["header", "state"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    state: StateSummary
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., state: _Optional[_Union[StateSummary, _Mapping]] = ...) -> None: ...

class NodeExplanation(_message.Message):
    __slots__ = ["code", "node", "text"]
    CODE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    code: str
    node: str
    text: str
    def __init__(self, node: _Optional[str] = ..., code: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class PlacementExplanation(_message.Message):
    __slots__ = ["code", "nodes", "text"]
    CODE_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    code: str
    nodes: _containers.RepeatedCompositeFieldContainer[NodeExplanation]
    text: str
    def __init__(self, code: _Optional[str] = ..., text: _Optional[str] = ..., nodes: _Optional[_Iterable[_Union[NodeExplanation, _Mapping]]] = ...) -> None: ...

class StateSummary(_message.Message):
    __slots__ = ["absent", "barriers", "changefeeds", "cluster", "dispatchers", "generation", "groups", "hash", "index", "leader", "level", "live_nodes", "nodes", "operators", "raft_term", "running", "starting", "stopping", "stuck_barriers", "stuck_operators", "tables", "term", "time_ms", "undecided_barriers"]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    BARRIERS_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEEDS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    LIVE_NODES_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    OPERATORS_FIELD_NUMBER: _ClassVar[int]
    RAFT_TERM_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    STARTING_FIELD_NUMBER: _ClassVar[int]
    STOPPING_FIELD_NUMBER: _ClassVar[int]
    STUCK_BARRIERS_FIELD_NUMBER: _ClassVar[int]
    STUCK_OPERATORS_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    UNDECIDED_BARRIERS_FIELD_NUMBER: _ClassVar[int]
    absent: int
    barriers: int
    changefeeds: int
    cluster: str
    dispatchers: int
    generation: int
    groups: _containers.RepeatedCompositeFieldContainer[_groups_pb2.Group]
    hash: _common_pb2.Digest
    index: int
    leader: str
    level: int
    live_nodes: int
    nodes: int
    operators: int
    raft_term: int
    running: int
    starting: int
    stopping: int
    stuck_barriers: int
    stuck_operators: int
    tables: int
    term: int
    time_ms: int
    undecided_barriers: int
    def __init__(self, index: _Optional[int] = ..., raft_term: _Optional[int] = ..., hash: _Optional[_Union[_common_pb2.Digest, _Mapping]] = ..., cluster: _Optional[str] = ..., generation: _Optional[int] = ..., level: _Optional[int] = ..., term: _Optional[int] = ..., leader: _Optional[str] = ..., time_ms: _Optional[int] = ..., changefeeds: _Optional[int] = ..., tables: _Optional[int] = ..., dispatchers: _Optional[int] = ..., absent: _Optional[int] = ..., starting: _Optional[int] = ..., running: _Optional[int] = ..., stopping: _Optional[int] = ..., operators: _Optional[int] = ..., stuck_operators: _Optional[int] = ..., barriers: _Optional[int] = ..., stuck_barriers: _Optional[int] = ..., undecided_barriers: _Optional[int] = ..., nodes: _Optional[int] = ..., live_nodes: _Optional[int] = ..., groups: _Optional[_Iterable[_Union[_groups_pb2.Group, _Mapping]]] = ...) -> None: ...

class Verdict(_message.Message):
    __slots__ = ["accepted", "code", "facts", "index", "items", "message", "reason", "replayed"]
    class FactsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    FACTS_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    accepted: bool
    code: int
    facts: _containers.ScalarMap[str, str]
    index: int
    items: _containers.RepeatedCompositeFieldContainer[Verdict]
    message: str
    reason: str
    replayed: bool
    def __init__(self, accepted: bool = ..., reason: _Optional[str] = ..., message: _Optional[str] = ..., facts: _Optional[_Mapping[str, str]] = ..., code: _Optional[int] = ..., index: _Optional[int] = ..., replayed: bool = ..., items: _Optional[_Iterable[_Union[Verdict, _Mapping]]] = ...) -> None: ...
