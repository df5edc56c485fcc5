package client

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// NodeDialer connects a worker's runtime to the leader. It is safe for concurrent use. Errors are *[Error].
type NodeDialer struct {
	client *Client

	mu sync.Mutex // guards pending
	// pending is the last registration if its outcome is unknown. A retry must reuse its request id: a new request would be
	// rejected with NODE_LIVE if the first one created an incarnation.
	pending *pendingRegistration
}

type pendingRegistration struct {
	key    registrationKey
	header *weirv1.RequestHeader
}

// registrationKey identifies a Register request by its content.
type registrationKey struct {
	registration session.Registration
	gone         fsm.Incarnation
}

// NodeDialer returns the worker's view of the client.
func (c *Client) NodeDialer() *NodeDialer { return &NodeDialer{client: c} }

// Register requests an incarnation, retrying until the context is done. After an unknown outcome, a call with the same
// registration reuses the request id.
//
// A successor is a process that knows that its predecessor has exited. If it is rejected with NODE_LIVE, it registers again
// and reports the exit of the incarnation that the rejection names. Because the report names that incarnation, it cannot end
// a later one even if it is delayed.
func (d *NodeDialer) Register(ctx context.Context, r session.Registration) (session.Registered, error) {
	registered, err := d.register(ctx, r, 0)
	var e *Error
	if !r.Successor || !errors.As(err, &e) || e.Reason != fsm.NodeLive.String() {
		return registered, err
	}
	holder, failed := strconv.ParseUint(e.Facts[outcome.FactIncarnation], 10, 64)
	if failed != nil {
		return registered, err
	}
	return d.register(ctx, r, fsm.Incarnation(holder))
}

// ReportExit reports that an incarnation's process has exited. The caller must have proof of that, as the parent that has
// reaped the process does. It retries until it has a verdict or the context is done.
func (d *NodeDialer) ReportExit(ctx context.Context, node fsm.NodeName, inc fsm.Incarnation, bootID string) error {
	return d.ReportCrash(ctx, node, inc, bootID, "", "")
}

// ReportCrash is [NodeDialer.ReportExit] with the shard whose code has ended a worker's process, and one line on the cause. Either
// may be empty. Only a named shard is charged with the crash, so name none in doubt.
func (d *NodeDialer) ReportCrash(ctx context.Context, node fsm.NodeName, inc fsm.Incarnation, bootID, shard, cause string) error {
	_, err := weirv1.NewNodeSessionClient(d.client).ReportExit(ctx, &weirv1.ReportExitRequest{
		Header: d.newHeader(node), Node: string(node), Incarnation: uint64(inc), BootId: bootID, Shard: shard, Cause: cause,
	})
	return err
}

// register makes one Register request. gone is the incarnation whose process is known to have exited, or zero.
func (d *NodeDialer) register(ctx context.Context, r session.Registration, gone fsm.Incarnation) (session.Registered, error) {
	key := registrationKey{r, gone}
	req := nodewire.FromRegistration(r)
	req.Header, req.Gone = d.header(key), uint64(gone)
	resp, err := weirv1.NewNodeSessionClient(d.client).Register(ctx, req)
	d.recordOutcome(key, err)
	if err != nil {
		return session.Registered{}, err
	}
	return nodewire.ToRegistered(resp), nil
}

// newHeader leaves the timestamp to the call, which keeps it current however long the node has been running.
func (d *NodeDialer) newHeader(node fsm.NodeName) *weirv1.RequestHeader {
	return &weirv1.RequestHeader{RequestId: d.client.config.NewID(), By: string(node)}
}

func (d *NodeDialer) header(a registrationKey) *weirv1.RequestHeader {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending != nil && d.pending.key == a {
		return d.pending.header
	}
	return d.newHeader(a.registration.Node)
}

// recordOutcome remembers a registration whose outcome is unknown, so that the next one reuses its id. It forgets it once
// there is a verdict, or the verdict has been evicted. A new id is safe in the latter case too: if the old request did
// create an incarnation, that incarnation never held a lease, and expires.
func (d *NodeDialer) recordOutcome(a registrationKey, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch e, failed := errors.AsType[*Error](err); {
	case failed && (e.Class == NotProposed || e.Class == Rejected && e.isTLS()): // says nothing about earlier attempts
	case failed && e.Class == Unknown && !outOfWindow(e.Reason):
		d.pending = &pendingRegistration{key: a, header: &weirv1.RequestHeader{
			RequestId: e.RequestID, RequestTimeMs: e.RequestTimeMS, By: string(a.registration.Node),
		}}
	default:
		d.pending = nil
	}
}

// maxGoodbyePositions keeps a goodbye within the server's size limit. It equals the default limit of placements per node.
const maxGoodbyePositions = 200_000

// Goodbye ends an incarnation; it retries until it has a verdict or the context ends. It reports at most 200,000 final
// positions; any further dispatchers resume from their checkpoints, as they do after a crash.
func (d *NodeDialer) Goodbye(ctx context.Context, g fsm.Goodbye) error {
	req := nodewire.FromGoodbye(g.Node, g.Incarnation, g.Stopped[:min(len(g.Stopped), maxGoodbyePositions)])
	req.Header = d.newHeader(g.Node)
	_, err := weirv1.NewNodeSessionClient(d.client).Goodbye(ctx, req)
	return err
}
