package outcome

// RequestTimeOrigin is the request_time_ms that stands for log time zero, which is the time of a cluster's first requests.
// Zero itself means "not set" on the wire. The leader would then stamp each attempt anew, and a late retry could be applied
// twice.
const RequestTimeOrigin = 1
