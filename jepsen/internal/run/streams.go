package run

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const streamsFile = "streams.jsonl"

// streams is a set of Watch clients that run alongside a workload.
type streams struct {
	*Environment
	watchers []*streamWatcher
	running  sync.WaitGroup
	stop     context.CancelFunc
}

// streamWatcher follows the changes across connections, and lists again when it is told to.
type streamWatcher struct {
	name string
	// state extracts what the workload can predict of a change.
	state    func(*weirv1.Change) string
	segments []checker.Segment
	// expired is set while the watcher needs a new list.
	expired bool
	through atomic.Uint64
	// finishing lets a pinned watcher switch servers at the end of the run, because its own may have been removed.
	finishing atomic.Bool
}

// startStreams starts a watcher pinned to each server, one that keeps changing servers, and one that uses the Go client.
func (env *Environment) startStreams(ctx context.Context, state func(*weirv1.Change) string) (*streams, error) {
	first, err := weirv1.NewOverviewClient(env.admin).ListOwnership(ctx, &weirv1.ListOwnershipRequest{PageSize: 1})
	if err != nil {
		return nil, fmt.Errorf("list before watching: %w", err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	all := &streams{Environment: env, stop: stop}
	env.onClose(func() error {
		stop()
		return nil
	})
	add := func(name string) *streamWatcher {
		w := &streamWatcher{name: name, state: state}
		w.begin(first.GetAtIndex())
		all.watchers = append(all.watchers, w)
		return w
	}
	for pinned := -1; pinned < len(env.servers); pinned++ {
		links, err := env.dial()
		if err != nil {
			return nil, err
		}
		name := "stream-roaming"
		if pinned >= 0 {
			name = "stream-" + env.servers[pinned].ID
		}
		w, r := add(name), rand.New(rand.NewPCG(env.Seed, uint64(7000+pinned)))
		all.running.Go(func() { w.runDirect(ctx, links, pinned, r) })
	}
	api, err := env.newClient("stream")
	if err != nil {
		return nil, err
	}
	w := add("stream-client")
	all.running.Go(func() { w.runClient(ctx, api) })
	return all, nil
}

// finish lets every watcher reach the current index, and saves what they received.
func (s *streams) finish(ctx context.Context) error {
	var index uint64
	err := sleep.Until(ctx, 30*time.Second, func() error {
		if index == 0 {
			now, err := s.admin.Status(ctx, false, nil)
			index = now.GetHeader().GetIndex()
			if err != nil {
				return err
			}
		}
		var behind []error
		for _, w := range s.watchers {
			w.finishing.Store(true)
			if w.through.Load() < index {
				behind = append(behind, fmt.Errorf("%s is at entry %d of %d", w.name, w.through.Load(), index))
			}
		}
		return errors.Join(behind...)
	})
	if err != nil {
		s.summary.recordTimeout(err)
	}
	s.stop()
	s.running.Wait()
	var segments []checker.Segment
	for _, w := range s.watchers {
		segments = append(segments, w.segments...)
	}
	return jsonfile.WriteLines(s.path(streamsFile), segments)
}

func (w *streamWatcher) begin(index uint64) {
	w.segments, w.expired = append(w.segments, checker.Segment{Watcher: w.name, After: index, Through: index}), false
	w.through.Store(index)
}

func (w *streamWatcher) segment() *checker.Segment { return &w.segments[len(w.segments)-1] }

// relist begins a new segment if the last one has expired, and reports whether the watcher can go on.
func (w *streamWatcher) relist(ctx context.Context, api weirv1.OverviewClient) bool {
	if w.expired {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		read := &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE, MinIndex: w.through.Load()}
		if list, err := api.ListOwnership(ctx, &weirv1.ListOwnershipRequest{Read: read, PageSize: 1}); err == nil {
			w.begin(list.GetAtIndex())
		}
	}
	return !w.expired
}

// record adds the changes of complete entries. Like a real client, the watcher will resume after the index that the server
// reported, so a wrong index shows as missing or repeated changes.
func (w *streamWatcher) record(changes []*weirv1.Change, index uint64) {
	s := w.segment()
	for _, c := range changes {
		encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(c) // it has just been decoded
		digest := fnv.New64a()
		_, _ = digest.Write(encoded)
		s.Changes = append(s.Changes, checker.Change{Index: c.GetIndex(), Object: objectOf(c), State: w.state(c), Digest: digest.Sum64()})
	}
	s.Through = index
	w.through.Store(index)
}

// runDirect uses the generated client. A roaming watcher leaves each server after a moment, sometimes for seconds.
func (w *streamWatcher) runDirect(ctx context.Context, links *caller.Links, pinned int, r *rand.Rand) {
	for ; ctx.Err() == nil; sleep.For(ctx, 20*time.Millisecond) {
		server, stay := pinned, time.Hour
		switch {
		case w.finishing.Load():
			server, stay = r.IntN(links.Count()), 5*time.Second
		case pinned < 0:
			server, stay = r.IntN(links.Count()), time.Duration(50+r.IntN(500))*time.Millisecond
			if r.IntN(12) == 0 {
				sleep.For(ctx, time.Duration(r.IntN(3000))*time.Millisecond)
			}
		}
		if w.relist(ctx, weirv1.NewOverviewClient(links.Conn(server))) {
			w.expired = status.Code(w.readStream(ctx, weirv1.NewChangesClient(links.Conn(server)), stay)) == codes.OutOfRange
		}
	}
}

func (w *streamWatcher) readStream(ctx context.Context, api weirv1.ChangesClient, stay time.Duration) error {
	const silence = 6 * time.Second // a server sends an empty response every 2 s
	ctx, cancel := context.WithTimeout(ctx, stay)
	defer cancel()
	lost := time.AfterFunc(silence, cancel)
	defer lost.Stop()
	stream, err := api.Watch(ctx, &weirv1.WatchRequest{AfterIndex: w.through.Load(), Filter: &weirv1.ChangeFilter{Watermarks: true}})
	if err != nil {
		return err
	}
	var held []*weirv1.Change
	for first := true; ; first = false {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		lost.Reset(silence)
		if first {
			w.segment().Connections++
		}
		held = append(held, resp.GetChanges()...)
		if !resp.GetFragment() {
			w.record(held, resp.GetIndex())
			held = nil
		}
	}
}

// runClient uses package api/client, which resumes by itself.
func (w *streamWatcher) runClient(ctx context.Context, api *client.Client) {
	for ; ctx.Err() == nil; sleep.For(ctx, 20*time.Millisecond) {
		if !w.relist(ctx, weirv1.NewOverviewClient(api)) {
			continue
		}
		server := ""
		for resp, err := range api.Watch(ctx, &weirv1.WatchRequest{AfterIndex: w.through.Load(), Filter: &weirv1.ChangeFilter{Watermarks: true}}) {
			if err != nil {
				w.expired = client.Reason(err) == "WATCH_EXPIRED"
				break
			}
			if resp.GetServer() != server {
				server = resp.GetServer()
				w.segment().Connections++
			}
			w.record(resp.GetChanges(), resp.GetIndex())
		}
	}
}

func objectOf(c *weirv1.Change) string {
	switch o := c.GetObject().(type) {
	case *weirv1.Change_Dispatcher:
		return fmt.Sprint("dispatcher ", o.Dispatcher.GetId())
	case *weirv1.Change_Operator:
		return fmt.Sprint("operator ", o.Operator.GetId())
	case *weirv1.Change_Node:
		return "node " + o.Node.GetName()
	case *weirv1.Change_Changefeed:
		return "changefeed " + o.Changefeed.GetName()
	case *weirv1.Change_Barrier:
		return fmt.Sprint("barrier ", o.Barrier.GetChangefeedId(), o.Barrier.GetRun(), o.Barrier.GetAt().GetTs(), o.Barrier.GetAt().GetStage())
	default:
		return "member " + c.GetMember().GetId()
	}
}
