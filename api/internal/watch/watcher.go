package watch

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	// watchResponseSize keeps responses well below gRPC's default limit of 4 MiB.
	watchResponseSize = 256 << 10
	// watchStartWait is how long a lagging server may take to reach after_index.
	watchStartWait = 2 * time.Second
)

// Serve sends the changes that a request selects until the context ends or the watch cannot continue. It always returns an
// error.
func (e *Engine) Serve(ctx context.Context, req *weirv1.WatchRequest, send func(*weirv1.WatchResponse) error) error {
	if err := CheckFilter(req.GetFilter()); err != nil {
		return err
	}
	w := &watcher{engine: e, req: req, send: send, scope: scope.Of(ctx)}
	if err := w.start(ctx); err != nil {
		return err
	}
	buffer, err := e.addWatcher(ctx)
	if err != nil {
		return err
	}
	defer e.registry.removeWatcher()
	if w.index == 0 {
		w.index, _, _ = buffer.missing(e.localIndex())
	}
	if err := e.backfill(ctx, buffer, w.index); err != nil {
		return e.watchError(err)
	}
	return w.run(ctx, buffer)
}

// watcher sends one client its share of the buffer.
type watcher struct {
	engine *Engine
	req    *weirv1.WatchRequest
	scope  scope.Scope
	send   func(*weirv1.WatchResponse) error

	// index is the last entry whose changes have all been sent or are pending.
	index, generation uint64
	pending           []*weirv1.Change
	pendingSize       int
}

// start waits until the server has reached the requested index, and checks that the index is of this log.
func (w *watcher) start(ctx context.Context) error {
	if err := w.checkContact(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, watchStartWait)
	defer cancel()
	view, _, err := w.engine.host.StaleView(ctx, 0)
	if err != nil {
		return err
	}
	// A restored log may never reach the index, so a newer generation is rejected before the wait.
	w.generation = uint64(view.Meta().Generation)
	if w.generation <= w.req.GetGeneration() || w.req.GetGeneration() == 0 {
		view, _, err = w.engine.host.StaleView(ctx, w.req.GetAfterIndex())
		if err != nil {
			return err
		}
	}
	w.index, w.generation = w.req.GetAfterIndex(), uint64(view.Meta().Generation)
	switch want := w.req.GetGeneration(); {
	case w.generation == 0:
		return &apierror.Error{Kind: apierror.NotReady}
	case want != 0 && want != w.generation:
		return &apierror.Error{
			Kind:     apierror.WatchExpired,
			Text:     fmt.Sprintf("the index is from generation %d, but this server's log is of generation %d", want, w.generation),
			NextStep: "list again, and watch from the index of the list",
		}
	default:
		return nil
	}
}

func (w *watcher) checkContact() error {
	if ok, _ := w.engine.host.Contact(); ok || w.req.GetAllowStale() {
		return nil
	}
	return w.engine.host.OutOfContact(w.engine.host.Leadership())
}

func (w *watcher) run(ctx context.Context, buffer *watchBuffer) error {
	if _, err := buffer.read(w.index); err != nil {
		return err
	}
	if err := w.flush(false); err != nil {
		return err
	}
	progress := w.engine.host.Timers.NewTicker(conns.WatchProgress)
	defer progress.Stop()
	for due := false; ; {
		r, err := buffer.read(w.index)
		if err == nil {
			err = w.deliver(r, due)
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-w.engine.host.Stopped():
			return &apierror.Error{Kind: apierror.ShuttingDown}
		case <-r.wake:
			due = false
		case <-progress.C():
			due = true
			if err := w.checkContact(); err != nil {
				return err
			}
		}
	}
}

// deliver sends the selected changes of r. If there are none, it sends an empty response only if progress is due.
func (w *watcher) deliver(r bufferRead, progressDue bool) error {
	w.generation = r.generation
	for _, batch := range r.batches {
		if err := w.add(batch); err != nil {
			return err
		}
	}
	w.index = r.through
	if len(w.pending) == 0 && !progressDue {
		return nil
	}
	return w.flush(false)
}

// add queues the selected changes of an entry. If they exceed one response, it sends them in fragments. It first flushes the
// earlier entries, so that a fragment holds changes of only one entry.
func (w *watcher) add(batch *changeBatch) error {
	if len(w.pending) > 0 && w.pendingSize+batch.size > watchResponseSize {
		if err := w.flush(false); err != nil {
			return err
		}
	}
	for i := range batch.changes {
		c := &batch.changes[i]
		if !c.matches(w.req.GetFilter()) || !c.within(w.scope) {
			continue
		}
		if len(w.pending) > 0 && w.pendingSize+c.size > watchResponseSize {
			if err := w.flush(true); err != nil {
				return err
			}
		}
		w.pending, w.pendingSize = append(w.pending, w.shape(c.message)), w.pendingSize+c.size
	}
	w.index = batch.index
	return nil
}

func (w *watcher) flush(fragment bool) error {
	changes := w.pending
	w.pending, w.pendingSize = nil, 0
	return w.send(&weirv1.WatchResponse{
		Index: w.index, Changes: changes, Fragment: fragment, Generation: w.generation, Server: string(w.engine.host.ID),
	})
}

// shape applies WatchRequest.compact without modifying the shared message.
func (w *watcher) shape(c *weirv1.Change) *weirv1.Change {
	d := c.GetDispatcher()
	if !w.req.GetCompact() || d == nil || c.GetType() == weirv1.ChangeType_CHANGE_TYPE_CREATED {
		return c
	}
	return &weirv1.Change{
		Index: c.GetIndex(), Type: c.GetType(), PreviousNode: c.GetPreviousNode(),
		Object: &weirv1.Change_Dispatcher{Dispatcher: &weirv1.Dispatcher{
			Id: d.GetId(), TableId: d.GetTableId(), Phase: d.GetPhase(), Node: d.GetNode(), Operator: d.GetOperator(),
		}},
	}
}
