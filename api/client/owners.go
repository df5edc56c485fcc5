package client

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// WatchOwners yields the updates of a group's routing table, and continues at another server when one fails. An update is never a
// fragment, may be empty, and is never older than the one before. One with Snapshot set replaces the table: that is the first, and
// the first after each change of server.
//
// Iteration stops without an error when the context is done, and otherwise after yielding one: UNKNOWN_GROUP if the group does not
// exist or has been removed, or the last failure if no server accepts the watch within Config.Call.
func (c *Client) WatchOwners(ctx context.Context, group string) iter.Seq2[*weirv1.WatchOwnersResponse, error] {
	return c.watchOwners(ctx, &weirv1.WatchOwnersRequest{Group: group})
}

// WatchResizableOwners is [Client.WatchOwners] for a caller that routes by the count of each owner. WatchOwners itself ends with
// GROUP_RESIZED when the group is resized.
func (c *Client) WatchResizableOwners(ctx context.Context, group string) iter.Seq2[*weirv1.WatchOwnersResponse, error] {
	return c.watchOwners(ctx, &weirv1.WatchOwnersRequest{Group: group, Resizable: true})
}

func (c *Client) watchOwners(ctx context.Context, req *weirv1.WatchOwnersRequest) iter.Seq2[*weirv1.WatchOwnersResponse, error] {
	return func(yield func(*weirv1.WatchOwnersResponse, error) bool) {
		w := &ownerWatch{group: req.GetGroup()}
		w.client = c
		w.start = func(ctx context.Context, cc *conns.Conn) (grpc.ServerStreamingClient[weirv1.WatchOwnersResponse], error) {
			return weirv1.NewGroupsClient(cc).WatchOwners(ctx, req)
		}
		if e := w.run(ctx, yield); e != nil && ctx.Err() == nil {
			yield(nil, e)
		}
	}
}

// ownerWatch is one logical watch of a group's owners.
type ownerWatch struct {
	serverStream[weirv1.WatchOwnersResponse]

	group string
	// generation and index are those of the last complete update.
	generation, index uint64
}

// run returns nil once yield has returned false.
func (w *ownerWatch) run(ctx context.Context, yield func(*weirv1.WatchOwnersResponse, error) bool) *Error {
	for {
		update, e := w.open(ctx)
		if e != nil {
			return e
		}
		for e == nil && yield(update, nil) {
			update, e = w.next(ctx)
		}
		w.close()
		if e == nil || e.Class != NotProposed {
			return e
		}
		w.client.finder.failed(w.address)
		if w.client.backoff().wait(ctx) != nil {
			return e
		}
	}
}

// open finds a server and returns its snapshot.
func (w *ownerWatch) open(ctx context.Context) (snapshot *weirv1.WatchOwnersResponse, _ *Error) {
	search, cancel := context.WithTimeout(ctx, w.client.config.Call)
	defer cancel()
	e := w.client.findServer(search, func(address string) *Error {
		e := w.dial(ctx, search, address)
		if e != nil {
			return e
		}
		snapshot, e = w.next(search)
		if e == nil {
			return nil
		}
		w.close()
		if e.Reason != fsm.UnknownGroup.String() {
			return e
		}
		// A follower may not have applied the group's creation yet. Only a linearizable read shows that the group is missing.
		_, err := w.client.Group(search, w.group, nil)
		if confirmed, failed := errors.AsType[*Error](err); failed {
			return confirmed
		}
		return w.serverBehind()
	})
	return snapshot, e
}

// next returns the next update, with its fragments joined.
func (w *ownerWatch) next(ctx context.Context) (*weirv1.WatchOwnersResponse, *Error) {
	var held *weirv1.WatchOwnersResponse
	for {
		resp, e := w.receive(ctx, watchSilence)
		if e != nil {
			return nil, e
		}
		if cmp.Or(cmp.Compare(resp.GetGeneration(), w.generation), cmp.Compare(resp.GetIndex(), w.index)) < 0 {
			return nil, w.serverBehind()
		}
		resp.Owners = append(held.GetOwners(), resp.GetOwners()...)
		resp.Removed = append(held.GetRemoved(), resp.GetRemoved()...)
		if !resp.GetFragment() {
			w.generation, w.index = resp.GetGeneration(), resp.GetIndex()
			return resp, nil
		}
		held = resp
	}
}

func (w *ownerWatch) serverBehind() *Error {
	return &Error{
		Class: NotProposed, Reason: outcome.ReasonIndexNotReached, Facts: map[string]string{},
		Message: "the server at " + w.address + " has an outdated state of group " + w.group + "; try again",
	}
}
