package oracle

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// The model's rows refer to each other by id, so copying the maps copies the model.

type node struct {
	name                fsm.NodeName
	inc                 fsm.Incarnation
	status              fsm.NodeStatus
	lastTick            uint64
	draining, confirmed bool
	lock                lock
	label               fsm.Labels
	group               string
	warmUpMS            uint32
	resizable           bool
}

// lock identifies the lock file that a process holds until it exits.
type lock struct {
	boot          string
	device, inode uint64
}

func (n *node) ended() bool {
	return n.status != fsm.NodeStatusLive && n.status != fsm.NodeStatusFenced
}

type feed struct {
	id                               fsm.ChangefeedID
	name, sink, source               string
	status                           fsm.ChangefeedStatus
	run, every, statusAt, advancedAt uint64
	after, watermark, chain, granted fsm.Position
	trigger                          fsm.DispatcherID
	failedBy                         fsm.DispatcherID
	fenced                           bool
	maxWrite                         uint32
	required                         fsm.Labels
	group                            string // its name, if it is a shard group
	count, resized, left             uint32
}

func (f *feed) stopped() bool {
	return f.status == fsm.ChangefeedIsPaused || f.status == fsm.ChangefeedIsFailed
}

type table struct {
	id                fsm.TableID
	feed              fsm.ChangefeedID
	ref               fsm.TableRef
	trigger, dropping bool
	parked            bool
	count             uint32
	predecessors      fsm.Predecessors
	start             fsm.Position // zero unless it joined an existing changefeed at level 4
}

type dispatcher struct {
	id                     fsm.DispatcherID
	table                  fsm.TableID
	span                   fsm.Span
	at                     fsm.Position
	phase                  fsm.Phase
	waits, leaving, hasRun bool
	inc                    fsm.Incarnation
	epoch                  fsm.Epoch
	slot                   fsm.OpID
	phaseMS, placedAt      uint64
	failures               uint32
	pin                    fsm.NodeName
}

type operator struct {
	id              fsm.OpID
	kind            fsm.OperatorKind
	dispatcher      fsm.DispatcherID
	to              fsm.Incarnation
	moved, aborting bool
	warming         bool
	drop, stuck     bool
	abortResult     fsm.OpResult
	result          fsm.OpResult
	replacedBy      fsm.OpID
	deadline, ended uint64
	spans           []fsm.Span
	targets         []fsm.Incarnation
	sources, made   []fsm.DispatcherID
	count           uint32
	children        []fsm.Child
}

type barrier struct {
	key               fsm.BarrierKey
	spec              fsm.BarrierSpec
	status            fsm.BarrierStatus
	result            fsm.BarrierResult
	triggerSaid       bool
	permission        uint64
	writer            fsm.DispatcherID
	writerEpoch       fsm.Epoch
	notBegun, unknown bool
	stuck             bool
	deadline          uint64
}

type request struct {
	id           fsm.RequestID
	command      fsm.Command
	timeMS, kept uint64
	modelVerdict modelVerdict
}

// modelVerdict is the model's verdict. Facts that it does not predict are zero.
type modelVerdict struct {
	reason   fsm.Reason
	index    uint64
	replayed bool
	operator fsm.OpID          // admitted or conflicting
	epoch    fsm.Epoch         // issued, or the owner's
	owner    fsm.NodeName      // the conflicting node
	refused  []fsm.Incarnation // of a tick
	reports  []fsm.Reason
	items    []modelVerdict
}

func accept() modelVerdict { return modelVerdict{reason: fsm.Accepted} }

func reject(r fsm.Reason) modelVerdict { return modelVerdict{reason: r} }

// model is a naive implementation of the whole state.
type model struct {
	termBegan uint64 // the index of the last BeginTerm
	// altered lists the irreversible schema changes that a dispatcher was allowed to write. It is never evicted.
	altered []fsm.BarrierKey

	nodes       map[fsm.NodeName]*node
	feeds       map[fsm.ChangefeedID]*feed
	tables      map[fsm.TableID]*table
	dispatchers map[fsm.DispatcherID]*dispatcher
	operators   map[fsm.OpID]*operator
	finished    map[fsm.OpID]*operator
	barriers    map[fsm.BarrierKey]*barrier
	records     map[fsm.BarrierKey]*barrier
	requests    []request // oldest first
	servers     map[fsm.ServerID]server
	revoked     map[string]bool
	ends        map[fsm.DispatcherID][]pastEnd // oldest first

	policy                                   fsm.Policy
	level                                    uint32
	generation                               fsm.Generation
	index, term, tickedTerm, timeMS, floorMS uint64
	holdMS, aheadMS                          uint64 // end of the hold on placements; offset of request time

	epoch          uint64 // the last epoch or operator id
	incarnation    fsm.Incarnation
	lastFeed       fsm.ChangefeedID
	lastTable      fsm.TableID
	lastDispatcher fsm.DispatcherID
	lastRun        uint64
}

func newModel() *model {
	return &model{
		nodes: map[fsm.NodeName]*node{}, feeds: map[fsm.ChangefeedID]*feed{}, tables: map[fsm.TableID]*table{},
		dispatchers: map[fsm.DispatcherID]*dispatcher{}, operators: map[fsm.OpID]*operator{},
		finished: map[fsm.OpID]*operator{}, barriers: map[fsm.BarrierKey]*barrier{}, records: map[fsm.BarrierKey]*barrier{},
		servers: map[fsm.ServerID]server{}, revoked: map[string]bool{}, policy: fsm.DefaultPolicy(), level: 1,
		ends: map[fsm.DispatcherID][]pastEnd{},
	}
}

func copied[K comparable, R any](rows map[K]*R) map[K]*R {
	out := make(map[K]*R, len(rows))
	for k, r := range rows {
		c := *r
		out[k] = &c
	}
	return out
}

// clone copies everything; slices inside rows are never changed in place.
func (m *model) clone() *model {
	c := *m
	c.nodes, c.feeds, c.tables = copied(m.nodes), copied(m.feeds), copied(m.tables)
	c.dispatchers, c.operators, c.finished = copied(m.dispatchers), copied(m.operators), copied(m.finished)
	c.barriers, c.records = copied(m.barriers), copied(m.records)
	c.requests, c.servers = slices.Clone(m.requests), maps.Clone(m.servers)
	c.revoked, c.ends = maps.Clone(m.revoked), maps.Clone(m.ends)
	return &c
}

// inOrder lists the rows by number.
func inOrder[K cmp.Ordered, R any](rows map[K]*R) []*R {
	out := make([]*R, 0, len(rows))
	for _, k := range slices.Sorted(maps.Keys(rows)) {
		out = append(out, rows[k])
	}
	return out
}

// apply applies one entry.
func (m *model) apply(e fsm.Entry) []modelVerdict {
	m.index = e.Index
	answers := make([]modelVerdict, len(e.Proposals))
	for i := range e.Proposals {
		answers[i] = m.proposal(e, &e.Proposals[i])
	}
	return answers
}

func (m *model) proposal(e fsm.Entry, p *fsm.Proposal) modelVerdict {
	if a, stands := m.requested(p); stands {
		return a
	}
	_, begins := p.Command.(*fsm.BeginTerm)
	a := modelVerdict{}
	switch {
	case p.Term != e.Term, !begins && p.Term != m.term:
		a.reason = fsm.StaleTerm
	case p.Level > m.level:
		a.reason = fsm.FeatureLevel
	case m.generation == 0 && !slices.Contains([]fsm.CommandKind{
		fsm.KindBeginTerm, fsm.KindBeginGeneration, fsm.KindAnnounceServer, fsm.KindTick,
	}, p.Command.Kind()):
		a.reason = fsm.NotBootstrapped
	}
	a.index = e.Index
	if a.reason != 0 {
		return a
	}
	a = m.command(p.Command, e)
	a.index = e.Index
	m.settle()
	if p.Request != "" {
		kept := a
		kept.refused, kept.reports = nil, nil
		m.requests = append(m.requests, request{p.Request, p.Command, p.RequestTimeMS, m.timeMS, kept})
		m.evictRequests()
	}
	return a
}

// requested handles retries, including those whose verdict may have been evicted.
func (m *model) requested(p *fsm.Proposal) (modelVerdict, bool) {
	if p.Request == "" {
		return modelVerdict{}, false
	}
	for _, r := range m.requests {
		switch {
		case r.id != p.Request:
		case !reflect.DeepEqual(withoutWait(r.command), withoutWait(p.Command)):
			return modelVerdict{reason: fsm.RequestIDReused, index: m.index}, true
		default:
			a := r.modelVerdict
			a.replayed = true
			return a, true
		}
	}
	switch {
	case len(p.Request) > 64:
		return modelVerdict{reason: fsm.Malformed, index: m.index}, true
	case p.RequestTimeMS < m.floorMS:
		return modelVerdict{reason: fsm.RequestTooOld, index: m.index}, true
	case p.RequestTimeMS > m.timeMS+m.aheadMS:
		return modelVerdict{reason: fsm.RequestTooNew, index: m.index}, true
	}
	return modelVerdict{}, false
}

// withoutWait returns a command without the wait time that the proposing server added.
func withoutWait(c fsm.Command) fsm.Command {
	switch c := c.(type) {
	case *fsm.RegisterNode:
		same := *c
		same.Gone.WaitedMS = 0
		return &same
	case *fsm.ReportExit:
		same := *c
		same.Exit.WaitedMS = 0
		return &same
	default:
		return c
	}
}

func (m *model) evictRequests() {
	for range 4 {
		if len(m.requests) == 0 {
			return
		}
		oldest := m.requests[0]
		if m.timeMS-oldest.kept <= m.policy.KeepRequestsMS && len(m.requests) <= int(m.policy.KeepRequests) {
			return
		}
		m.requests = slices.Clone(m.requests[1:])
		m.floorMS = max(m.floorMS, oldest.timeMS+1)
	}
}

func (m *model) command(c fsm.Command, e fsm.Entry) modelVerdict {
	switch c := c.(type) {
	case *fsm.BeginTerm:
		for _, n := range m.nodes {
			holdsLease := n.status == fsm.NodeStatusLive || n.status == fsm.NodeStatusFenced
			if m.level >= fsm.Level4 && holdsLease && n.lastTick > m.termBegan {
				n.lastTick = e.Index
			}
		}
		m.term, m.termBegan = e.Term, e.Index
		return accept()
	case *fsm.BeginGeneration:
		return m.beginGeneration(c)
	case *fsm.AnnounceServer:
		if c.Server == "" || c.HighestLevel == 0 {
			return reject(fsm.Malformed)
		}
		return m.announce(c.Server, c.HighestLevel, m.servers[c.Server].directory)
	case *fsm.JoinServer:
		return m.joinServer(c)
	case *fsm.RemoveServer:
		return m.removeServer(c)
	case *fsm.RevokeNames:
		return m.revoke(c)
	case *fsm.UnrevokeNames:
		return m.unrevoke(c)
	case *fsm.SetFeatureLevel:
		return m.setLevel(c)
	case *fsm.UpdatePolicy:
		return m.updatePolicy(c)
	case *fsm.SetPolicy:
		return m.setPolicy(c)
	case *fsm.Tick:
		return m.tick(c, e)
	case *fsm.RegisterNode:
		return m.register(c)
	case *fsm.Goodbye:
		return m.goodbye(c)
	case *fsm.ReportExit:
		return m.exited(c)
	case *fsm.FenceNode:
		return m.fence(c)
	case *fsm.ExpireNode:
		return m.expire(c)
	case *fsm.StartDrain:
		return m.startDrain(c)
	case *fsm.ClearDrain:
		return m.clearDrain(c)
	case *fsm.ConfirmDrain:
		return m.confirmDrain(c)
	case *fsm.ConfigureNode, *fsm.RemoveNode, *fsm.SetPlacement, *fsm.PinDispatcher:
		return m.placementCommand(c)
	default:
		return m.work(c)
	}
}

func (m *model) work(c fsm.Command) modelVerdict {
	switch c := c.(type) {
	case *fsm.CreateChangefeed:
		return m.create(c)
	case *fsm.UpdateChangefeed:
		return m.update(c)
	case *fsm.ReplaceSink:
		return m.replaceSink(c)
	case *fsm.PauseChangefeed:
		return m.pause(c)
	case *fsm.ResumeChangefeed:
		return m.resume(c)
	case *fsm.RemoveChangefeed:
		return m.remove(c)
	case *fsm.AddTables:
		return m.addTables(c)
	case *fsm.DropTables:
		return m.dropTables(c)
	case *fsm.AdmitOperator:
		return m.admit(c)
	case *fsm.AdmitMany:
		return m.admitMany(c)
	case *fsm.CancelOperator:
		return m.cancel(c)
	case *fsm.ReportPlacements:
		return m.reportPlacements(c)
	case *fsm.ReportBarrier:
		return m.reportBarrier(c)
	case *fsm.DecideBarrier:
		return m.decide(c)
	case *fsm.AdvanceCheckpoint:
		return m.advance(c)
	default:
		return m.groupCommand(c)
	}
}

func (m *model) beginGeneration(c *fsm.BeginGeneration) modelVerdict {
	switch {
	case c.Why == 0 || c.Why > fsm.GenerationRecover || c.Generation == 0 || c.Generation > 1<<27-1 || c.Cluster == "":
		return reject(fsm.Malformed)
	case c.Why == fsm.GenerationBootstrap && m.generation != 0:
		return reject(fsm.AlreadyBootstrapped)
	case c.Why != fsm.GenerationBootstrap && m.generation == 0:
		return reject(fsm.NotBootstrapped)
	case c.Generation <= m.generation:
		return reject(fsm.GenerationNotNew)
	}
	m.generation = c.Generation
	m.epoch = uint64(c.Generation) << 36
	m.incarnation = fsm.Incarnation(c.Generation) << 36
	if c.Why != fsm.GenerationBootstrap {
		m.newGeneration()
	}
	return accept()
}

// newGeneration ends all known nodes and their work, and holds placements until unknown nodes must have stopped. Request
// time continues above that of all earlier generations.
func (m *model) newGeneration() {
	m.holdMS = m.timeMS + 36_667 + 1000
	m.lastRun = m.epoch
	m.floorMS = max(m.timeMS+m.aheadMS, uint64(m.generation)*180_000)
	m.aheadMS = m.floorMS - m.timeMS
	maps.DeleteFunc(m.servers, func(_ fsm.ServerID, s server) bool { return !s.removed || m.level < fsm.Level4 })
	var ending []*node
	for _, n := range inOrder(m.nodes) {
		if !n.ended() {
			n.status = fsm.NodeStatusExpired
			ending = append(ending, n)
		}
	}
	for _, n := range ending {
		m.end(n, fsm.NodeStatusExpired, false)
	}
}

func (m *model) setLevel(c *fsm.SetFeatureLevel) modelVerdict {
	if c.Level < m.level {
		return reject(fsm.Malformed)
	}
	for _, s := range m.servers {
		if !s.removed && s.level < c.Level {
			return reject(fsm.FeatureLevel)
		}
	}
	if m.serverCount() == 0 {
		return reject(fsm.FeatureLevel)
	}
	m.level = c.Level
	return accept()
}

// setPolicy rejects a zero limit, except where zero means never.
func (m *model) setPolicy(c *fsm.SetPolicy) modelVerdict {
	p := reflect.ValueOf(c.Policy)
	for i := range p.NumField() {
		if p.Type().Field(i).Name != "HealthyMS" && p.Type().Field(i).Name != "FailAfter" && p.Field(i).CanUint() && p.Field(i).IsZero() {
			return reject(fsm.Malformed)
		}
	}
	m.policy = c.Policy
	return accept()
}

func (m *model) updatePolicy(c *fsm.UpdatePolicy) modelVerdict {
	if m.level < fsm.Level2 {
		return reject(fsm.FeatureLevel)
	}
	p := m.policy
	for _, s := range c.Settings {
		named := func(field string) bool { return strings.EqualFold(field, strings.ReplaceAll(s.Name, "_", "")) }
		reflect.ValueOf(&p).Elem().FieldByNameFunc(named).SetUint(s.Value)
	}
	return m.setPolicy(&fsm.SetPolicy{Policy: p})
}

// next issues the next number of the sequence of epochs and operator ids.
func (m *model) next() uint64 {
	m.epoch++
	return m.epoch
}
