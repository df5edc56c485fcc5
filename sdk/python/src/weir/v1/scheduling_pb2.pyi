from weir.v1 import changefeeds_pb2 as _changefeeds_pb2
from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ConfigureNodeRequest(_message.Message):
    __slots__ = ["header", "name", "remove_labels", "set_labels", "weight"]
    class SetLabelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REMOVE_LABELS_FIELD_NUMBER: _ClassVar[int]
    SET_LABELS_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    remove_labels: _containers.RepeatedScalarFieldContainer[str]
    set_labels: _containers.ScalarMap[str, str]
    weight: int
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., set_labels: _Optional[_Mapping[str, str]] = ..., remove_labels: _Optional[_Iterable[str]] = ..., weight: _Optional[int] = ...) -> None: ...

class ConfigureNodeResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class GetPlanRequest(_message.Message):
    __slots__ = ["read"]
    READ_FIELD_NUMBER: _ClassVar[int]
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetPlanResponse(_message.Message):
    __slots__ = ["balance_off", "checks", "header", "step_count", "steps"]
    BALANCE_OFF_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    STEP_COUNT_FIELD_NUMBER: _ClassVar[int]
    balance_off: bool
    checks: _containers.RepeatedCompositeFieldContainer[PlannedCheck]
    header: _common_pb2.ResponseHeader
    step_count: int
    steps: _containers.RepeatedCompositeFieldContainer[PlannedStep]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., steps: _Optional[_Iterable[_Union[PlannedStep, _Mapping]]] = ..., step_count: _Optional[int] = ..., checks: _Optional[_Iterable[_Union[PlannedCheck, _Mapping]]] = ..., balance_off: bool = ...) -> None: ...

class PinDispatcherRequest(_message.Message):
    __slots__ = ["dispatcher", "header", "node"]
    DISPATCHER_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    dispatcher: int
    header: _common_pb2.RequestHeader
    node: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., dispatcher: _Optional[int] = ..., node: _Optional[str] = ...) -> None: ...

class PinDispatcherResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class PlannedCheck(_message.Message):
    __slots__ = ["changefeed", "node"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    node: str
    def __init__(self, node: _Optional[str] = ..., changefeed: _Optional[str] = ...) -> None: ...

class PlannedStep(_message.Message):
    __slots__ = ["action", "changefeed", "dispatchers", "schema", "table", "to", "why"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    DISPATCHERS_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    action: str
    changefeed: str
    dispatchers: _containers.RepeatedScalarFieldContainer[int]
    schema: str
    table: str
    to: str
    why: str
    def __init__(self, action: _Optional[str] = ..., dispatchers: _Optional[_Iterable[int]] = ..., changefeed: _Optional[str] = ..., schema: _Optional[str] = ..., table: _Optional[str] = ..., to: _Optional[str] = ..., why: _Optional[str] = ..., **kwargs) -> None: ...

class RemoveNodeRequest(_message.Message):
    __slots__ = ["header", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ...) -> None: ...

class RemoveNodeResponse(_message.Message):
    __slots__ = ["header", "unpinned"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    UNPINNED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    unpinned: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., unpinned: _Optional[int] = ...) -> None: ...

class SetPlacementRulesRequest(_message.Message):
    __slots__ = ["changefeed", "header", "rules", "update_fields"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELDS_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    header: _common_pb2.RequestHeader
    rules: _changefeeds_pb2.PlacementRules
    update_fields: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., rules: _Optional[_Union[_changefeeds_pb2.PlacementRules, _Mapping]] = ..., update_fields: _Optional[_Iterable[str]] = ...) -> None: ...

class SetPlacementRulesResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...
