from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

CONSISTENCY_LINEARIZABLE: Consistency
CONSISTENCY_STALE: Consistency
CONSISTENCY_UNSPECIFIED: Consistency
DESCRIPTOR: _descriptor.FileDescriptor
PROBLEM_SEVERITY_ERROR: ProblemSeverity
PROBLEM_SEVERITY_UNSPECIFIED: ProblemSeverity
PROBLEM_SEVERITY_WARNING: ProblemSeverity
STAGE_DDL: Stage
STAGE_NONE: Stage
STAGE_ROWS: Stage
STAGE_SYNC_POINT: Stage
STAGE_UNSPECIFIED: Stage

class Digest(_message.Message):
    __slots__ = ["a", "b"]
    A_FIELD_NUMBER: _ClassVar[int]
    B_FIELD_NUMBER: _ClassVar[int]
    a: int
    b: int
    def __init__(self, a: _Optional[int] = ..., b: _Optional[int] = ...) -> None: ...

class ErrorParts(_message.Message):
    __slots__ = ["cause", "next_step", "statement", "summary"]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    STATEMENT_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    cause: str
    next_step: str
    statement: str
    summary: str
    def __init__(self, summary: _Optional[str] = ..., cause: _Optional[str] = ..., next_step: _Optional[str] = ..., statement: _Optional[str] = ...) -> None: ...

class Key(_message.Message):
    __slots__ = ["text", "values"]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    text: str
    values: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, values: _Optional[_Iterable[str]] = ..., text: _Optional[str] = ...) -> None: ...

class Position(_message.Message):
    __slots__ = ["stage", "ts"]
    STAGE_FIELD_NUMBER: _ClassVar[int]
    TS_FIELD_NUMBER: _ClassVar[int]
    stage: Stage
    ts: int
    def __init__(self, ts: _Optional[int] = ..., stage: _Optional[_Union[Stage, str]] = ...) -> None: ...

class Problem(_message.Message):
    __slots__ = ["detail", "reason", "remedy", "severity", "table"]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    detail: str
    reason: str
    remedy: str
    severity: ProblemSeverity
    table: str
    def __init__(self, reason: _Optional[str] = ..., severity: _Optional[_Union[ProblemSeverity, str]] = ..., detail: _Optional[str] = ..., remedy: _Optional[str] = ..., table: _Optional[str] = ...) -> None: ...

class ReadOptions(_message.Message):
    __slots__ = ["consistency", "min_index"]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_INDEX_FIELD_NUMBER: _ClassVar[int]
    consistency: Consistency
    min_index: int
    def __init__(self, consistency: _Optional[_Union[Consistency, str]] = ..., min_index: _Optional[int] = ...) -> None: ...

class Refusal(_message.Message):
    __slots__ = ["code", "facts", "message", "reason"]
    class FactsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CODE_FIELD_NUMBER: _ClassVar[int]
    FACTS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    code: int
    facts: _containers.ScalarMap[str, str]
    message: str
    reason: str
    def __init__(self, reason: _Optional[str] = ..., message: _Optional[str] = ..., facts: _Optional[_Mapping[str, str]] = ..., code: _Optional[int] = ...) -> None: ...

class RequestHeader(_message.Message):
    __slots__ = ["by", "fingerprint", "request_id", "request_time_ms", "seen_index"]
    BY_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    SEEN_INDEX_FIELD_NUMBER: _ClassVar[int]
    by: str
    fingerprint: str
    request_id: str
    request_time_ms: int
    seen_index: int
    def __init__(self, request_id: _Optional[str] = ..., request_time_ms: _Optional[int] = ..., by: _Optional[str] = ..., fingerprint: _Optional[str] = ..., seen_index: _Optional[int] = ...) -> None: ...

class ResponseHeader(_message.Message):
    __slots__ = ["age_ms", "index", "log_time_ms", "replayed", "server", "stale", "term"]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    LOG_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    age_ms: int
    index: int
    log_time_ms: int
    replayed: bool
    server: str
    stale: bool
    term: int
    def __init__(self, index: _Optional[int] = ..., term: _Optional[int] = ..., log_time_ms: _Optional[int] = ..., server: _Optional[str] = ..., stale: bool = ..., age_ms: _Optional[int] = ..., replayed: bool = ...) -> None: ...

class Span(_message.Message):
    __slots__ = ["end", "end_text", "start", "start_text"]
    END_FIELD_NUMBER: _ClassVar[int]
    END_TEXT_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    START_TEXT_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    end_text: str
    start: bytes
    start_text: str
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., start_text: _Optional[str] = ..., end_text: _Optional[str] = ...) -> None: ...

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Stage(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ProblemSeverity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
