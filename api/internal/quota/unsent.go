package quota

import (
	"sync"

	"google.golang.org/protobuf/proto"
)

// A call ends when gRPC has queued its response, which then stays in memory until the client makes room for it. Those bytes count against
// the caller. Beyond the limit, large results are replaced by an error, which needs no room. Small ones still pass, so that one stuck
// process does not keep the other workers of its group from registering. At twice the limit, no call is admitted.

const (
	// UnsentBytes limits the queued responses of a worker, a reader or a team. Operators and agents may have four times as much.
	UnsentBytes = 32 << 20
	// smallResponse is also the least that a response counts, for the state of its stream.
	smallResponse = 4 << 10
)

func (a *Account) unsentLimit() int64 {
	if throttled(a.id.Role) {
		return UnsentBytes
	}
	return 4 * UnsentBytes
}

func (a *Account) tooMuchUnsent() error {
	return a.exceeded(int(a.unsentLimit()), "bytes of unread responses", "find the process that does not read its responses; the audit log has its address")
}

// Send counts a response until sent is called, which may happen more than once. sent is nil if the response is not counted. A required
// response, such as the outcome of a change, is never rejected.
func (a *Account) Send(response proto.Message, required bool) (sent func(), err error) {
	if a.unlimited() {
		return nil, nil
	}
	size := int64(max(proto.Size(response), smallResponse))
	if size == smallResponse && !throttled(a.id.Role) {
		return nil, nil
	}
	if queued := a.unsent.Add(size) - size; queued >= a.unsentLimit() && size > smallResponse && !required {
		a.unsent.Add(-size)
		return nil, a.tooMuchUnsent()
	}
	return sync.OnceFunc(func() { a.unsent.Add(-size) }), nil
}
