from weir.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CleanSinkRequest(_message.Message):
    __slots__ = ["changefeed", "header", "sink"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    header: _common_pb2.RequestHeader
    sink: str
    def __init__(self, header: _Optional[_Union[_common_pb2.RequestHeader, _Mapping]] = ..., changefeed: _Optional[str] = ..., sink: _Optional[str] = ...) -> None: ...

class CleanSinkResponse(_message.Message):
    __slots__ = ["header"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ...) -> None: ...

class Leftovers(_message.Message):
    __slots__ = ["metadata", "replicas"]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    metadata: _containers.RepeatedScalarFieldContainer[str]
    replicas: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, replicas: _Optional[_Iterable[str]] = ..., metadata: _Optional[_Iterable[str]] = ...) -> None: ...

class ListLeftoversRequest(_message.Message):
    __slots__ = ["changefeed", "read", "sink"]
    CHANGEFEED_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    changefeed: str
    read: _common_pb2.ReadOptions
    sink: str
    def __init__(self, read: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., changefeed: _Optional[str] = ..., sink: _Optional[str] = ...) -> None: ...

class ListLeftoversResponse(_message.Message):
    __slots__ = ["header", "leftovers"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LEFTOVERS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    leftovers: Leftovers
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., leftovers: _Optional[_Union[Leftovers, _Mapping]] = ...) -> None: ...
