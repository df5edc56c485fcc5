package client

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// watchSilence is how long a server may send nothing before it counts as lost.
const watchSilence = conns.WatchProgress * 5 / 2

// Watch yields each selected change once, in log order, and continues at another server when one fails. A response holds
// whole entries and may be empty; its Index and Generation resume a later watch.
//
// Iteration stops without an error when the context is done, and otherwise after yielding one: WATCH_EXPIRED if no reachable
// server has the next change, or the last failure if no server accepts the watch within Config.Call.
func (c *Client) Watch(ctx context.Context, req *weirv1.WatchRequest) iter.Seq2[*weirv1.WatchResponse, error] {
	return func(yield func(*weirv1.WatchResponse, error) bool) {
		w := &watch{req: &weirv1.WatchRequest{}}
		w.client = c
		w.start = func(ctx context.Context, cc *conns.Conn) (grpc.ServerStreamingClient[weirv1.WatchResponse], error) {
			return weirv1.NewChangesClient(cc).Watch(ctx, w.req)
		}
		proto.Merge(w.req, req)
		if e := w.run(ctx, yield); e != nil && ctx.Err() == nil {
			yield(nil, e)
		}
	}
}

// run returns nil once yield has returned false.
func (w *watch) run(ctx context.Context, yield func(*weirv1.WatchResponse, error) bool) *Error {
	for {
		resp, e := w.open(ctx)
		if e != nil {
			return e
		}
		for e == nil && yield(resp, nil) {
			resp, e = w.next(ctx)
		}
		w.close()
		if e == nil || e.Class != NotProposed && e.Reason != outcome.ReasonWatchExpired {
			return e
		}
		w.client.finder.failed(w.address)
		if w.client.backoff().wait(ctx) != nil {
			return e
		}
	}
}

// watch is one logical watch. Its request always resumes after the last complete response.
type watch struct {
	serverStream[weirv1.WatchResponse]

	req *weirv1.WatchRequest
}

// open finds a server and returns its first response.
func (w *watch) open(ctx context.Context) (first *weirv1.WatchResponse, _ *Error) {
	search, cancel := context.WithTimeout(ctx, w.client.config.Call)
	defer cancel()
	expired := map[string]bool{}
	e := w.client.findServer(search, func(address string) *Error {
		e := w.dial(ctx, search, address)
		if e == nil {
			first, e = w.next(search)
			if e != nil {
				w.close()
			}
		}
		// A server that has installed a snapshot lacks entries that the others retain, so each gets one try.
		if e != nil && e.Reason == outcome.ReasonWatchExpired && !expired[address] {
			expired[address], e.Class = true, NotProposed
		}
		return e
	})
	if e != nil && e.Reason == outcome.ReasonWatchExpired {
		e.Class = Rejected
	}
	return first, e
}

// next returns the next response, with the fragments of a large entry joined.
func (w *watch) next(ctx context.Context) (*weirv1.WatchResponse, *Error) {
	var held []*weirv1.Change
	for {
		resp, e := w.receive(ctx, watchSilence)
		if e != nil {
			return nil, e
		}
		held = append(held, resp.GetChanges()...)
		if !resp.GetFragment() {
			resp.Changes, w.req.AfterIndex, w.req.Generation = held, resp.GetIndex(), resp.GetGeneration()
			return resp, nil
		}
	}
}
