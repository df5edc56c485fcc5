package leader

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// The schemes of the built-in agent that the leader treats specially.
const (
	postgresScheme = "postgres"
	sqliteScheme   = "sqlite"
)

// declarationPatience is how long a new leader waits to learn the schemes of a node that has run a changefeed of the built-in agent.
// That node may be restarting, and only a session reveals its schemes.
const declarationPatience = 10 * time.Second

// declarations remembers the schemes that each node has declared, across its restarts and this server's terms.
type declarations struct {
	mu     sync.RWMutex
	byName map[fsm.NodeName]*session.Schemes // nil for a node that declares none
}

func newDeclarations() *declarations {
	return &declarations{byName: make(map[fsm.NodeName]*session.Schemes)}
}

func (d *declarations) record(hello *session.Hello) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byName[hello.Node] = hello.Schemes
}

func (d *declarations) of(name fsm.NodeName) (schemes *session.Schemes, known bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	schemes, known = d.byName[name]
	return schemes, known
}

// forgetRemoved deletes the nodes that the state no longer has. It takes the view under the lock, because an earlier view could
// lack a node that has just registered and been recorded.
func (d *declarations) forgetRemoved(viewer Viewer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	view := viewer.View()
	if active := view.ActiveNodeCount(); active >= manyNodes && len(d.byName) <= active+active/4 {
		return // a few names among thousands are not worth a scan
	}
	maps.DeleteFunc(d.byName, func(name fsm.NodeName, _ *session.Schemes) bool {
		_, exists := view.Node(name)
		return !exists
	})
}

// eligibility decides which nodes may run a changefeed, by their URI schemes and by where the sink's file is. It caches its
// answers for one view, and is not safe for concurrent use.
type eligibility struct {
	term     *leaderTerm
	view     *fsm.View
	declared *declarations
	claims   map[fsm.ChangefeedID]fsm.NodeName
	hosts    map[fsm.ChangefeedID]*sinkHost
}

func (r *leaderTerm) eligibility(view *fsm.View) *eligibility {
	return &eligibility{
		term: r, view: view, declared: r.declarations,
		claims: make(map[fsm.ChangefeedID]fsm.NodeName), hosts: make(map[fsm.ChangefeedID]*sinkHost),
	}
}

// obstacle is why a node may not run a changefeed.
type obstacle uint8

const (
	noObstacle obstacle = iota
	doesOtherWork
	lacksScheme
	declaresNothing
	lacksSinkFile
)

func (e *eligibility) supports(inc fsm.Incarnation, feed fsm.Changefeed) bool {
	n, _ := e.view.NodeOf(inc)
	return e.obstacleOf(&n, &feed) == noObstacle
}

// couldRun is supports, but also requires the changefeed's labels. supports omits them because the scheduler checks them
// itself.
func (e *eligibility) couldRun(inc fsm.Incarnation, feed fsm.Changefeed) bool {
	n, _ := e.view.NodeOf(inc)
	return n.Labels.Includes(feed.Placement.Require) && e.obstacleOf(&n, &feed) == noObstacle
}

func (e *eligibility) obstacleOf(n *fsm.Node, feed *fsm.Changefeed) obstacle {
	if o := e.schemeObstacle(n, feed); o != noObstacle {
		return o
	}
	if writesFile(*feed) && !e.admits(e.hostOf(feed), n, feed) {
		return lacksSinkFile
	}
	return noObstacle
}

// schemeObstacle keeps a changefeed from a node that declares no schemes, if another node has declared them. Such a node claims to
// support every URI, but most workers are written for one application and do not look at the URIs at all. A node that has not
// connected yet gets no work anyway, so it is given the benefit of the doubt.
func (e *eligibility) schemeObstacle(n *fsm.Node, feed *fsm.Changefeed) obstacle {
	schemes, known := e.declared.of(n.Name)
	switch {
	case !n.Serves(feed):
		return doesOtherWork
	case feed.IsGroup(): // it has no URIs
		return noObstacle
	case !schemes.Supports(feed.Source, feed.Sink):
		return lacksScheme
	case known && schemes == nil && e.claimant(feed) != "":
		return declaresNothing
	default:
		return noObstacle
	}
}

// claimant returns the name of a node that has declared the changefeed's schemes, even if it is down or drained, or "" if there
// is none. A new leader has not heard all declarations yet. During declarationPatience, it assumes that the last owner of a
// built-in agent's changefeed has made one.
func (e *eligibility) claimant(feed *fsm.Changefeed) fsm.NodeName {
	name, cached := e.claims[feed.ID]
	if !cached {
		name = e.findClaimant(feed)
		e.claims[feed.ID] = name
	}
	return name
}

func (e *eligibility) findClaimant(feed *fsm.Changefeed) fsm.NodeName {
	for n := range e.view.Nodes() {
		if schemes, _ := e.declared.of(n.Name); schemes != nil && n.Serves(feed) && schemes.Supports(feed.Source, feed.Sink) {
			return n.Name
		}
	}
	if !isBuiltIn(feed) || clock.MinElapsed(e.term.began, e.term.cfg.Clock.Now()) >= declarationPatience {
		return ""
	}
	last, _ := lastOwner(e.view, feed)
	if _, known := e.declared.of(last.Name); known {
		return ""
	}
	return last.Name
}

// isBuiltIn reports whether the built-in agent supports both the source and the sink.
func isBuiltIn(feed *fsm.Changefeed) bool {
	return slices.Contains([]string{postgresScheme, "wal2json"}, session.SchemeOf(feed.Source)) &&
		slices.Contains([]string{postgresScheme, "mysql", sqliteScheme}, session.SchemeOf(feed.Sink))
}

// lastOwner returns the node on which the changefeed's trigger last ran, or else any node that runs a part of it.
func lastOwner(view *fsm.View, feed *fsm.Changefeed) (fsm.Node, bool) {
	if trigger, _ := view.Dispatcher(feed.Trigger); trigger.HasRun {
		return view.NodeOf(trigger.Incarnation)
	}
	var name fsm.NodeName
	for r := range view.History(feed.Trigger) {
		if r.HasRun {
			name = r.Node
		}
	}
	if n, exists := view.Node(name); exists {
		return n, true
	}
	for inc := range view.RunningIncarnations(feed.ID) {
		return view.NodeOf(inc)
	}
	return fsm.Node{}, false
}

// candidates returns the live nodes whose schemes allow the changefeed, by name.
func (e *eligibility) candidates(feed fsm.Changefeed) (nodes []fsm.Node) {
	for n := range e.view.Nodes() {
		if n.Status == fsm.NodeStatusLive && e.schemeObstacle(&n, &feed) == noObstacle {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// whyNot returns "" if the node may run the changefeed.
func (e *eligibility) whyNot(inc fsm.Incarnation, feed fsm.Changefeed) string {
	n, _ := e.view.NodeOf(inc)
	switch e.obstacleOf(&n, &feed) {
	case doesOtherWork:
		if feed.IsGroup() {
			return "it has not joined group " + feed.Name
		}
		return "it runs only the shards of group " + n.Group
	case lacksScheme:
		return fmt.Sprintf("it does not support both source scheme %q and sink scheme %q", session.SchemeOf(feed.Source),
			session.SchemeOf(feed.Sink))
	case declaresNothing:
		return fmt.Sprintf("it declares no URI schemes, so the changefeed is left to node %s and others that declare them", e.claimant(&feed))
	case lacksSinkFile:
		return e.hostOf(&feed).whyNot(&n)
	case noObstacle:
	}
	return ""
}

// Ineligible says why a node may not run a changefeed. It returns "" if the node may, or if this server does not lead.
func (l *Leader) Ineligible(view *fsm.View, inc fsm.Incarnation, feed fsm.Changefeed) string {
	r := l.current()
	if r == nil {
		return ""
	}
	return r.eligibility(view).whyNot(inc, feed)
}
