package model

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// Verdict is what a request had to be answered.
type Verdict struct {
	// Reason is that of a refusal; empty: it was carried out.
	Reason string
	// Operator, Dispatcher and Epoch are those of an admission; of a refusal Operator is the one in the way, and Epoch that
	// of the owner, where there is one.
	Operator, Dispatcher, Epoch uint64
	// Index is the entry that decided it.
	Index uint64
}

func no(reason string) Verdict { return Verdict{Reason: reason} }

// Model is what the log has made so far.
type Model struct {
	// Index is the last entry that was played.
	Index uint64
	// Verdicts are those of all requests, by their ids.
	Verdicts map[string]Verdict
	// Asks counts the commands of each kind that were decided, Repeats those that came again.
	Asks    map[string]int
	Repeats int
	// Rare counts what seldom happens, by what it is; all of them are there, also those that never did.
	Rare map[string]int

	term       uint64 // that of the leader who has begun
	lastNumber uint64 // of epochs and operators
	lastLife   uint64
	lastID     uint64 // of dispatchers
	lastTable  int
	feeds      map[string]*feed
	nodes      map[string]*node
	lives      map[uint64]*life
	all        map[uint64]*dispatcher
	byTable    map[string][]*dispatcher // by sink and name, also of tables that are gone
	operators  map[uint64]*operator
	rules      map[string]rule
}

// rule decides a command of one kind; an error says that the model does not reach so far.
type rule func(fields value) (Verdict, error)

// New is an empty cluster.
func New() *Model {
	m := &Model{
		Verdicts: map[string]Verdict{}, Asks: map[string]int{}, feeds: map[string]*feed{}, nodes: map[string]*node{}, lives: map[uint64]*life{},
		all: map[uint64]*dispatcher{}, byTable: map[string][]*dispatcher{}, operators: map[uint64]*operator{},
		Rare: map[string]int{NamedTooLate: 0, StartFailed: 0},
	}
	m.rules = m.book()
	return m
}

type feed struct {
	name, sink string
	fenced     bool
	longest    uint64 // write, in ms, if it is not fenced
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

// at names the table at its sink, which is what ranges belong to.
func (t *table) at() string { return t.feed.sink + " " + t.name }

// node is a name; draining belongs to it, whoever bears it.
type node struct {
	newest   *life
	draining bool
}

type state uint8

const (
	live state = iota
	fenced
	ended
)

// life is an incarnation.
type life struct {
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
	on       *life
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
	dispatcher *dispatcher // of a merge the first source
	to         *life
	epoch      uint64
	aborting   bool
	ended      bool
	cuts       []string // of a split
	targets    []*life  // of its children; nil: none
	sources    []*dispatcher
}

// Apply plays an entry.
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

// command decides a command, unless its request has been answered or its proposer does not lead any more.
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
		return nil // refused, and not remembered
	}
	f, err := fieldsOf(c)
	if err != nil {
		return err
	}
	decide, known := m.rules[c.Kind]
	if !known {
		return fmt.Errorf("the model knows no %s: what follows from it cannot be judged", c.Kind)
	}
	v, err := decide(f)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Kind, err)
	}
	m.Asks[c.Kind]++
	if v.Index = e.Index; c.RequestID != "" {
		m.Verdicts[c.RequestID] = v
	}
	return nil
}

func (m *Model) book() map[string]rule {
	sure := func(f func(value) Verdict) rule {
		return func(v value) (Verdict, error) { return f(v), nil }
	}
	nothing := sure(func(value) Verdict { return Verdict{} })
	return map[string]rule{
		"begin-generation": m.beginGeneration, "announce-server": nothing, "set-feature-level": nothing, "set-policy": nothing,
		"update-policy": nothing, "advance-checkpoint": nothing, "confirm-drain": nothing, "join-server": nothing, "remove-server": nothing,
		"record-verdict": sure(recorded), "reserve-changefeed": withSlot, "commit-changefeed": withSlot, "advance-cleanup": withSlot,
		"abandon-changefeed": withSlot,
		"tick":               m.tick, "register-node": sure(m.register), "goodbye": sure(m.goodbye), "fence-node": sure(m.fence), "expire-node": sure(m.expire),
		"report-exit": sure(m.exit), "start-drain": sure(m.startDrain), "clear-drain": sure(m.clearDrain),
		"create-changefeed": sure(m.create), "add-tables": sure(m.addTables), "drop-tables": sure(m.dropTables),
		"pause-changefeed": sure(m.pause), "resume-changefeed": m.resume,
		"admit-operator": sure(m.admit), "admit-many": m.admitMany, "cancel-operator": sure(m.cancel), "report-placements": m.report,
	}
}

// recorded returns a verdict that was decided outside the state machine. A source's own reason code is stored as a fact.
func recorded(f value) Verdict {
	switch reason := f.str("reason"); reason {
	case "ACCEPTED":
		return Verdict{}
	case "MALFORMED":
		return no(cmp.Or(f.get("facts").str("limit"), reason))
	default:
		return no(reason)
	}
}

// withSlot stops the model at commands that only PostgreSQL sources need. The workloads read files.
func withSlot(value) (Verdict, error) {
	return Verdict{}, errors.New("a changefeed with a replication slot is beyond the model")
}

func (m *Model) next() uint64 {
	m.lastNumber++
	return m.lastNumber
}

const generationShift = 36 // as the API documents tokens

func (m *Model) beginGeneration(f value) (Verdict, error) {
	if why := f.str("why"); why != "bootstrap" {
		return Verdict{}, fmt.Errorf("a generation that begins by %s is beyond the model", why)
	}
	m.lastNumber = f.num("generation") << generationShift
	m.lastLife = m.lastNumber
	return Verdict{}, nil
}

// What is counted in Model.Rare.
const (
	// NamedTooLate: a node was heard while the entry that gives it up was on its way; its heartbeat must not be acknowledged.
	NamedTooLate = "a tick named a node that had just been given up"
	// StartFailed: a node was ordered to start something, and could not.
	StartFailed = "the start of a dispatcher failed"
)

func (m *Model) tick(f value) (Verdict, error) {
	bits, err := hex.DecodeString(f.str("bits"))
	if err != nil {
		return Verdict{}, err
	}
	for i := range len(bits) * 8 {
		l := m.lives[f.num("base")+uint64(i)]
		switch {
		case bits[i/8]>>(i%8)&1 == 0 || l == nil:
		case l.state == live:
			l.lastTick = m.Index
		case l.state == ended:
			m.Rare[NamedTooLate]++
		}
	}
	return Verdict{}, nil
}

func (m *Model) create(f value) Verdict {
	name := f.str("name")
	if m.feeds[name] != nil {
		return no("CHANGEFEED_EXISTS")
	}
	to := &feed{name: name, sink: f.str("sink"), fenced: f.is("sink_fenced"), longest: f.num("sink_max_write_ms"), tables: map[string]*table{}}
	if m.taken(to.sink, f.all("tables")) {
		return no("TABLE_EXISTS")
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
		return no("UNKNOWN_CHANGEFEED")
	case m.taken(to.sink, f.all("tables")):
		return no("TABLE_EXISTS")
	}
	m.newTables(to, f.all("tables"))
	return Verdict{}
}

func nameOf(spec value) string { return spec.str("schema") + "." + spec.str("name") }

// taken says whether a changefeed has one of the tables at this sink.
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

// pause stops everything of a changefeed; what is on its way somewhere ends absent.
func (m *Model) pause(f value) Verdict {
	to := m.feeds[f.str("name")]
	switch {
	case to == nil:
		return no("UNKNOWN_CHANGEFEED")
	case to.paused:
		return no("CHANGEFEED_PAUSED")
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
		return Verdict{}, errors.New("a changefeed that is set back is beyond the model")
	case to == nil:
		return no("UNKNOWN_CHANGEFEED"), nil
	case !to.paused:
		return no("CHANGEFEED_NOT_PAUSED"), nil
	}
	to.paused = false
	return Verdict{}, nil
}

// dropTables removes each dispatcher of the tables, in the order of their keys.
func (m *Model) dropTables(f value) Verdict {
	from := m.feeds[f.str("changefeed")]
	if from == nil {
		return no("UNKNOWN_CHANGEFEED")
	}
	for _, ref := range f.all("tables") {
		if from.tables[ref.word] == nil {
			return no("UNKNOWN_TABLE")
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
