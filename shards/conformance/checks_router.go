package conformance

import (
	"net/url"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// The router looks up the key order-17. docs/shards/services.md#find-a-keys-owner has its hash.
const (
	routedCount = 64
	routedShard = "16"
	// The key's shard after a split of routedShard, and the other half.
	splitShard, otherHalf = "80", "16"
	noOwner               = ""
)

// ownerWatch is the cluster's side of a router.
type ownerWatch struct {
	snapshot   *weirv1.WatchOwnersResponse
	watchError error // fails every new watch
	watches    int
	updates    chan *weirv1.WatchOwnersResponse // of the latest watch; nil ends it
}

func routerChecks() []check {
	routed := func(t *trial) {
		t.settings = settings{"router": true}
		t.snapshot = &weirv1.WatchOwnersResponse{Generation: t.generation, Index: t.index, Count: routedCount, Snapshot: true}
		for n := range routedCount {
			t.snapshot.Owners = append(t.snapshot.Owners, owner(strconv.Itoa(n), routedCount, "other"))
		}
		t.routedOwner().Address = "first"
	}
	return []check{
		{"route", "A key leads to the owner of its shard.", routed, func(t *trial) { t.awaitRoute("first") }},
		{"route-move", "A shard that moves has no owner, and then its new one.", routed, checkRouteMove},
		{"route-fragment", "An update counts only after its last fragment.", routed, checkRouteFragment},
		{"route-resize", "Each owner has its own count.", routed, checkRouteResize},
		{"route-outage", "The last table outlasts an outage.", routed, checkRouteOutage},
		{"route-stale", "A watch that begins with an older table is ignored.", routed, checkRouteStale},
		{"route-follower", "So is a server that does not know of the group yet.", routed, checkRouteFollower},
		{"route-removed", "A removed group has no owners.", routed, checkRouteRemoved},
	}
}

func owner(shard string, count uint32, address string) *weirv1.Owner {
	return &weirv1.Owner{Shard: shard, Count: count, Node: Group + "/" + address, Address: address, Token: 1}
}

func (w *ownerWatch) routedOwner() *weirv1.Owner {
	owners := w.snapshot.GetOwners()
	return owners[slices.IndexFunc(owners, func(o *weirv1.Owner) bool { return o.GetShard() == routedShard })]
}

// WatchOwners implements weirv1.GroupsServer.
func (c *cluster) WatchOwners(_ *weirv1.WatchOwnersRequest, stream weirv1.Groups_WatchOwnersServer) error {
	if err := c.admit(stream.Context()); err != nil {
		return err
	}
	updates, err := c.openWatch()
	if err != nil {
		return err
	}
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case update := <-updates:
			if update == nil {
				return status.Error(codes.Unavailable, "a check ends the watch")
			}
			if err := stream.Send(update); err != nil {
				return err
			}
		}
	}
}

func (c *cluster) openWatch() (<-chan *weirv1.WatchOwnersResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watches++
	if c.watchError != nil {
		return nil, c.watchError
	}
	if c.snapshot == nil {
		return nil, status.Error(codes.Unavailable, "this check has no router")
	}
	c.updates = make(chan *weirv1.WatchOwnersResponse, 100)
	c.updates <- proto.CloneOf(c.snapshot)
	return c.updates, nil
}

// update sends changed owners, or with fragment only the beginning of an update.
func (t *trial) update(fragment bool, owners ...*weirv1.Owner) {
	t.do(func() {
		t.updates <- &weirv1.WatchOwnersResponse{Generation: t.generation, Index: t.index + 1, Count: routedCount, Owners: owners, Fragment: fragment}
	})
}

// routes returns the result of each lookup so far. It requires mu.
func (t *trial) routes() []url.Values { return t.calls[callback{onRoute, ""}] }

func (t *trial) awaitRoute(address string) {
	t.await("route the key to the address "+strconv.Quote(address), func() bool {
		routes := t.routes()
		return len(routes) > 0 && routes[len(routes)-1].Get("address") == address
	})
}

// requireFirstRoute runs cause, and fails if any lookup meanwhile has another result than the first table.
func (t *trial) requireFirstRoute(because string, cause func()) {
	t.awaitRoute("first")
	var before int
	t.do(func() { before = len(t.routes()) })
	cause()
	t.forbid("changed the key's route "+because, func() bool {
		return slices.ContainsFunc(t.routes()[before:], func(r url.Values) bool { return r.Get("address") != "first" })
	})
}

// endWatch runs change under mu, and returns once the router has dealt with the response to a new watch.
func (t *trial) endWatch(change func()) {
	var before int
	t.do(func() {
		before = t.watches
		change()
		t.updates <- nil
	})
	t.await("watch the owners again", func() bool { return t.watches > before })
	t.observe(observeFor)
}

func checkRouteMove(t *trial) {
	t.awaitRoute("first")
	t.update(false, &weirv1.Owner{Shard: routedShard, Count: routedCount})
	t.awaitRoute(noOwner)
	t.update(false, owner(routedShard, routedCount, "second"))
	t.awaitRoute("second")
}

func checkRouteFragment(t *trial) {
	t.requireFirstRoute("in the middle of an update", func() { t.update(true, owner(routedShard, routedCount, "second")) })
	t.update(false)
	t.awaitRoute("second")
}

func checkRouteResize(t *trial) {
	t.awaitRoute("first")
	t.update(false, owner(otherHalf, 2*routedCount, "other"), owner(splitShard, 2*routedCount, "second"))
	t.awaitRoute("second")
}

func checkRouteOutage(t *trial) {
	t.requireFirstRoute("while no server responded", func() {
		t.endWatch(func() { t.watchError = status.Error(codes.Unavailable, "the connection has failed") })
	})
}

func checkRouteStale(t *trial) {
	t.requireFirstRoute("to that of an older table", func() {
		t.endWatch(func() {
			t.snapshot.Index--
			t.routedOwner().Address = "former"
		})
	})
}

func unknownGroup() error { return rejection(codes.NotFound, "UNKNOWN_GROUP", "rejected") }

func checkRouteFollower(t *trial) {
	t.requireFirstRoute("although GetGroup still finds the group", func() { t.endWatch(func() { t.watchError = unknownGroup() }) })
}

func checkRouteRemoved(t *trial) {
	t.awaitRoute("first")
	t.endWatch(func() {
		t.count = 0
		t.watchError = unknownGroup()
	})
	t.awaitRoute(noOwner)
}
