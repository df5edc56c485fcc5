from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListTroubledSpansRequest(_message.Message):
    __slots__ = ["changefeed", "include_groups", "read"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    include_groups: bool
    read: _common_pb2.ReadOptions
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., include_groups: bool = ...) -> None: ...

class ListTroubledSpansResponse(_message.Message):
    __slots__ = ["copying", "header", "lagging", "skipped", "stalled"]
    COPYING_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LAGGING_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    STALLED_FIELD_NUMBER: _ClassVar[int]
    copying: _containers.RepeatedScalarFieldContainer[int]
    header: _common_pb2.ResponseHeader
    lagging: _containers.RepeatedScalarFieldContainer[int]
    skipped: _containers.RepeatedScalarFieldContainer[int]
    stalled: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., stalled: _Optional[_Iterable[int]] = ..., lagging: _Optional[_Iterable[int]] = ..., skipped: _Optional[_Iterable[int]] = ..., copying: _Optional[_Iterable[int]] = ...) -> None: ...

class SetLagThresholdRequest(_message.Message):
    __slots__ = ["header", "lag_threshold_ms", "name"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LAG_THRESHOLD_MS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.RequestHeader
    lag_threshold_ms: int
    name: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., name: _Optional[str] = ..., lag_threshold_ms: _Optional[int] = ...) -> None: ...

class SetLagThresholdResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...
