package outcome

// RequestTimeOrigin is the request_time_ms that stands for log time zero. On the wire zero means "not set", which asks the
// leader to stamp each attempt and would let a late retry of a cluster's very first requests be applied twice.
const RequestTimeOrigin = 1
