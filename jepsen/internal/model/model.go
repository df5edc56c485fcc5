package model

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/jepsen/history"
)

// Verdict is the expected result of a request.
type Verdict struct {
	// Reason is the rejection's reason code, or "" if the request was applied.
	Reason string
	// Operator, Dispatcher and Epoch describe an admission. In a rejection they identify the conflicting operator or owner.
	Operator, Dispatcher, Epoch uint64
	// Index is the entry that decided it.
	Index uint64

	items []Verdict // of an admit-many command
}

func reject(reason string) Verdict { return Verdict{Reason: reason} }

// Model is the state built from the entries applied so far.
type Model struct {
	// Index is the last applied index.
	Index uint64
	// Verdicts is keyed by request id. The items of an admit-many command are under [history.ItemOf].
	Verdicts map[string]Verdict
	// Asks counts the decided commands by kind. Repeats counts the commands whose request id already had a verdict.
	Asks    map[string]int
	Repeats int
	// Rare counts rare states by name, including those that never occurred.
	Rare map[string]int

	term            uint64 // term of the last begin-term command
	tickedTerm      uint64 // term of the last tick
	timeMS          uint64 // log time
	lastNumber      uint64 // the last epoch or operator id; they share one sequence
	lastIncarnation uint64
	lastID          uint64 // the last dispatcher id
	lastTable       int
	feeds           map[string]*feed
	nodes           map[string]*node
	incarnations    map[uint64]*incarnation
	all             map[uint64]*dispatcher
	byTable         map[string][]*dispatcher // by sink and table name, including dropped tables
	operators       map[uint64]*operator
	rules           map[string]rule
}

// rule decides one kind of command. It returns an error for a case that the model does not support.
type rule func(fields value) (Verdict, error)

// New returns the model of an empty cluster.
func New() *Model {
	m := &Model{
		Verdicts: map[string]Verdict{}, Asks: map[string]int{}, feeds: map[string]*feed{}, nodes: map[string]*node{},
		incarnations: map[uint64]*incarnation{},
		all:          map[uint64]*dispatcher{}, byTable: map[string][]*dispatcher{}, operators: map[uint64]*operator{},
		Rare: map[string]int{HeartbeatAfterExpiry: 0, StartFailed: 0},
	}
	m.rules = m.commandRules()
	return m
}

type feed struct {
	name, sink string
	fenced     bool
	longest    uint64 // sink_max_write_ms of an unfenced sink
	paused     bool
	tables     map[string]*table
}

type table struct {
	id       int
	feed     *feed
	name     string
	trigger  bool
	dropping bool
}

// at returns the sink and table name, within which ranges must not overlap.
func (t *table) at() string { return t.feed.sink + " " + t.name }

// node holds the state of a node name. A drain outlasts incarnations.
type node struct {
	newest   *incarnation
	draining bool
}

type state uint8

const (
	live state = iota
	fenced
	ended
)

// incarnation is one registration of a node.
type incarnation struct {
	node                *node
	name                string
	number              uint64
	state               state
	lastTick            uint64
	boot, device, inode string
}

type phase uint8

const (
	absent phase = iota
	starting
	running
	stopping
)

type dispatcher struct {
	id       uint64
	table    *table
	from, to string // keys; an empty to has no end
	phase    phase
	on       *incarnation
	epoch    uint64
	in       *operator
	failures int
}

func (d *dispatcher) overlaps(o *dispatcher) bool {
	return (d.to == "" || o.from < d.to) && (o.to == "" || d.from < o.to)
}

type operator struct {
	id         uint64
	kind       string
	dispatcher *dispatcher // for a merge, the first source
	to         *incarnation
	epoch      uint64
	aborting   bool
	ended      bool
	cuts       []string       // split keys
	targets    []*incarnation // destinations of the split's children; nil for none
	sources    []*dispatcher
}

// Apply applies the next log entry.
func (m *Model) Apply(e *Entry) error {
	if m.Index != 0 && e.Index != m.Index+1 {
		return fmt.Errorf("the log goes from entry %d to %d", m.Index, e.Index)
	}
	m.Index = e.Index
	for i := range e.Commands {
		c := &e.Commands[i]
		if err := m.command(e, c); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	return nil
}

// command decides a command, unless it is a duplicate or was proposed in another term.
func (m *Model) command(e *Entry, c *Command) error {
	if _, known := m.Verdicts[c.RequestID]; known && c.RequestID != "" {
		m.Repeats++
		return nil
	}
	if c.Kind == "begin-term" {
		m.term = e.Term
		return nil
	}
	if m.term != e.Term || (c.StampedTerm != 0 && c.StampedTerm != e.Term) {
		return nil // rejected without a stored verdict
	}
	if c.RequestID != "" && c.RequestTimeMS > m.timeMS {
		return nil // REQUEST_TOO_NEW is not stored either
	}
	f, err := fieldsOf(c)
	if err != nil {
		return err
	}
	decide, known := m.rules[c.Kind]
	if !known {
		return fmt.Errorf("the model does not support %s, so later entries cannot be checked", c.Kind)
	}
	v, err := decide(f)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Kind, err)
	}
	m.Asks[c.Kind]++
	v.Index = e.Index
	if c.RequestID != "" {
		m.Verdicts[c.RequestID] = v
		for i, item := range v.items {
			item.Index = e.Index
			m.Verdicts[history.ItemOf(c.RequestID, i)] = item
		}
	}
	return nil
}

func (m *Model) commandRules() map[string]rule {
	infallible := func(f func(value) Verdict) rule {
		return func(v value) (Verdict, error) { return f(v), nil }
	}
	nothing := infallible(func(value) Verdict { return Verdict{} })
	return map[string]rule{
		"begin-generation": m.beginGeneration, "announce-server": nothing, "set-feature-level": nothing, "set-policy": nothing,
		"update-policy": nothing, "advance-checkpoint": nothing, "confirm-drain": nothing, "join-server": nothing, "remove-server": nothing,
		"record-verdict": infallible(recorded), "reserve-changefeed": withSlot, "commit-changefeed": withSlot, "advance-cleanup": withSlot,
		"abandon-changefeed": withSlot,
		"tick":               m.tick, "register-node": infallible(m.register), "goodbye": infallible(m.goodbye),
		"fence-node": infallible(m.fence), "expire-node": infallible(m.expire),
		"report-exit": infallible(m.exit), "start-drain": infallible(m.startDrain), "clear-drain": infallible(m.clearDrain),
		"create-changefeed": infallible(m.create), "add-tables": infallible(m.addTables), "drop-tables": infallible(m.dropTables),
		"pause-changefeed": infallible(m.pause), "resume-changefeed": m.resume,
		"admit-operator": infallible(m.admit), "admit-many": m.admitMany, "cancel-operator": infallible(m.cancel), "report-placements": m.report,
	}
}

// recorded returns the verdict of a record-verdict command, which stores a decision made outside the state machine. If a source
// or sink rejected the request, the log has the reason MALFORMED, and the real reason code in the fact "limit".
func recorded(f value) Verdict {
	switch reason := f.str("reason"); reason {
	case "ACCEPTED":
		return Verdict{}
	case "MALFORMED":
		return reject(cmp.Or(f.get("facts").str("limit"), reason))
	default:
		return reject(reason)
	}
}

// withSlot stops the model at the commands for replication slots. Only PostgreSQL sources need them, and the workloads that use
// the model read files.
func withSlot(value) (Verdict, error) {
	return Verdict{}, errors.New("the model does not support replication slots")
}

func (m *Model) next() uint64 {
	m.lastNumber++
	return m.lastNumber
}

const generationShift = 36 // as the API documents tokens

func (m *Model) beginGeneration(f value) (Verdict, error) {
	if why := f.str("why"); why != "bootstrap" {
		return Verdict{}, fmt.Errorf("the model does not support a generation that begins by %s", why)
	}
	m.lastNumber = f.num("generation") << generationShift
	m.lastIncarnation = m.lastNumber
	return Verdict{}, nil
}

// The keys of Model.Rare.
const (
	// HeartbeatAfterExpiry counts the heartbeats that reached the log after their node's expiry. They must not be acknowledged.
	HeartbeatAfterExpiry = "a tick named a node that had just been given up"
	// StartFailed counts reports of failed starts.
	StartFailed = "the start of a dispatcher failed"
)

// tick advances the log time, and records the heartbeat of each incarnation whose bit is set. The first tick of a term adds no
// time.
func (m *Model) tick(f value) (Verdict, error) {
	const maxTickMS = 1000
	if m.tickedTerm == m.term {
		m.timeMS += min(f.num("elapsed_ms"), maxTickMS)
	}
	m.tickedTerm = m.term
	bits, err := hex.DecodeString(f.str("bits"))
	if err != nil {
		return Verdict{}, err
	}
	for i := range len(bits) * 8 {
		l := m.incarnations[f.num("base")+uint64(i)]
		switch {
		case bits[i/8]>>(i%8)&1 == 0 || l == nil:
		case l.state == live:
			l.lastTick = m.Index
		case l.state == ended:
			m.Rare[HeartbeatAfterExpiry]++
		}
	}
	return Verdict{}, nil
}

func (m *Model) create(f value) Verdict {
	name := f.str("name")
	if m.feeds[name] != nil {
		return reject("CHANGEFEED_EXISTS")
	}
	to := &feed{name: name, sink: f.str("sink"), fenced: f.is("sink_fenced"), longest: f.num("sink_max_write_ms"), tables: map[string]*table{}}
	if m.taken(to.sink, f.all("tables")) {
		return reject("TABLE_EXISTS")
	}
	m.feeds[name] = to
	m.newTables(to, f.all("tables"))
	m.lastTable++
	m.newDispatcher(&table{id: m.lastTable, feed: to, trigger: true}, "", "")
	return Verdict{}
}

func (m *Model) addTables(f value) Verdict {
	to := m.feeds[f.str("changefeed")]
	switch {
	case to == nil:
		return reject("UNKNOWN_CHANGEFEED")
	case m.taken(to.sink, f.all("tables")):
		return reject("TABLE_EXISTS")
	}
	m.newTables(to, f.all("tables"))
	return Verdict{}
}

func nameOf(spec value) string { return spec.str("schema") + "." + spec.str("name") }

// taken reports whether a changefeed has one of the tables at this sink.
func (m *Model) taken(sink string, specs []value) bool {
	for _, spec := range specs {
		for _, f := range m.feeds {
			if f.sink == sink && f.tables[nameOf(spec)] != nil {
				return true
			}
		}
	}
	return false
}

func (m *Model) newTables(to *feed, specs []value) {
	for _, spec := range specs {
		m.lastTable++
		t := &table{id: m.lastTable, feed: to, name: nameOf(spec)}
		to.tables[t.name] = t
		from := ""
		for _, key := range spec.all("split_keys") {
			m.newDispatcher(t, from, key.word)
			from = key.word
		}
		m.newDispatcher(t, from, "")
	}
}

func (m *Model) newDispatcher(t *table, from, to string) *dispatcher {
	m.lastID++
	d := &dispatcher{id: m.lastID, table: t, from: from, to: to}
	m.all[d.id] = d
	m.byTable[t.at()] = append(m.byTable[t.at()], d)
	return d
}

func (m *Model) deleteDispatcher(d *dispatcher) {
	delete(m.all, d.id)
	at := d.table.at()
	m.byTable[at] = slices.DeleteFunc(m.byTable[at], func(o *dispatcher) bool { return o == d })
	if len(m.byTable[at]) == 0 {
		delete(m.byTable, at)
	}
}

// byPlace orders dispatchers by table, then by key.
func byPlace(a, b *dispatcher) int {
	return cmp.Or(cmp.Compare(a.table.id, b.table.id), cmp.Compare(a.from, b.from), cmp.Compare(a.id, b.id))
}

// pause stops a changefeed's dispatchers and aborts their operators.
func (m *Model) pause(f value) Verdict {
	to := m.feeds[f.str("name")]
	switch {
	case to == nil:
		return reject("UNKNOWN_CHANGEFEED")
	case to.paused:
		return reject("CHANGEFEED_PAUSED")
	}
	to.paused = true
	var list []*dispatcher
	for _, d := range m.all {
		if d.table.feed == to {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, byPlace)
	for _, d := range list {
		switch {
		case d.phase == running:
			m.open("stop", d, nil)
			d.phase = stopping
		case d.in != nil && !d.in.aborting && d.in.kind != "remove" && d.in.kind != "stop":
			m.abort(d.in)
		}
	}
	return Verdict{}
}

func (m *Model) resume(f value) (Verdict, error) {
	to := m.feeds[f.str("name")]
	switch {
	case f.is("has_from"):
		return Verdict{}, errors.New("the model does not support rewinds")
	case to == nil:
		return reject("UNKNOWN_CHANGEFEED"), nil
	case !to.paused:
		return reject("CHANGEFEED_NOT_PAUSED"), nil
	}
	to.paused = false
	return Verdict{}, nil
}

// dropTables removes each dispatcher of the tables, in the order of their keys.
func (m *Model) dropTables(f value) Verdict {
	from := m.feeds[f.str("changefeed")]
	if from == nil {
		return reject("UNKNOWN_CHANGEFEED")
	}
	for _, ref := range f.all("tables") {
		if from.tables[ref.word] == nil {
			return reject("UNKNOWN_TABLE")
		}
	}
	for _, ref := range f.all("tables") {
		t := from.tables[ref.word]
		delete(from.tables, t.name)
		t.dropping = true
		var list []*dispatcher
		for _, d := range m.byTable[t.at()] {
			if d.table == t {
				list = append(list, d)
			}
		}
		slices.SortFunc(list, byPlace)
		for _, d := range list {
			m.remove(d)
		}
	}
	return Verdict{}
}
