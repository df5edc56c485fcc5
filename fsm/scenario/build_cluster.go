package scenario

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Defaults for a script's cluster.
const (
	firstTerm       = 1
	firstServer     = "s1"
	firstGeneration = 1
	clusterName     = "scenario"
	tickMS          = 100
)

func buildBeginTerm(a *args) fsm.Command {
	server := a.world.state.Meta().Leader
	if a.more() {
		server = fsm.ServerID(a.word("a server"))
	}
	a.world.term = a.number("term", a.world.term+1, 64)
	return &fsm.BeginTerm{Server: server}
}

func buildBeginGeneration(a *args) fsm.Command {
	g, err := strconv.ParseUint(a.word("a generation"), 10, 64)
	if err != nil {
		a.fail("want a generation: a whole number")
	}
	return &fsm.BeginGeneration{
		Generation: fsm.Generation(g),
		Cluster:    a.text("cluster", clusterName),
		Why:        a.why(),
	}
}

// why consumes why=: bootstrap, restore, recover, or any number, so that scripts can test invalid values.
func (a *args) why() fsm.GenerationWhy {
	w := a.text("why", fsm.GenerationBootstrap.String())
	for why := fsm.GenerationBootstrap; why <= fsm.GenerationRecover; why++ {
		if w == why.String() {
			return why
		}
	}
	n, err := strconv.ParseUint(w, 10, 8)
	if err != nil {
		a.fail("why=%s: want bootstrap, restore, recover or a number", w)
	}
	return fsm.GenerationWhy(n)
}

func buildAnnounce(a *args) fsm.Command {
	return &fsm.AnnounceServer{
		Server:       fsm.ServerID(a.word("a server")),
		Address:      a.word("an address"),
		HighestLevel: uint32(a.number("level", 1, 32)),
	}
}

func buildJoinServer(a *args) fsm.Command {
	return &fsm.JoinServer{
		Server: fsm.ServerID(a.word("a server")), Address: a.word("an address"), RaftAddress: a.word("a Raft address"),
		Directory: a.word("a directory id"), HighestLevel: uint32(a.number("level", fsm.Level3, 32)), Member: a.boolean("member", false),
	}
}

func buildRemoveServer(a *args) fsm.Command {
	return &fsm.RemoveServer{Server: fsm.ServerID(a.word("a server")), Done: a.boolean("done", false)}
}

func buildRevoke(a *args) fsm.Command {
	return &fsm.RevokeNames{Names: certificateNames(a), Why: a.text("why", ""), Caller: a.text("caller", "")}
}

func buildUnrevoke(a *args) fsm.Command {
	return &fsm.UnrevokeNames{Names: certificateNames(a), Caller: a.text("caller", "")}
}

func certificateNames(a *args) (names []string) {
	for a.more() {
		names = append(names, a.word("a certificate name"))
	}
	return names
}

func buildLevel(a *args) fsm.Command {
	level, err := strconv.ParseUint(a.word("a feature level"), 10, 32)
	if err != nil {
		a.fail("want a feature level: a whole number")
	}
	return &fsm.SetFeatureLevel{Level: uint32(level)}
}

// setRules selects the lowest feature level whose rules apply.
func setRules(w *world, a *args, p *printer) error {
	level, err := strconv.ParseUint(a.word("a feature level"), 10, 32)
	if err != nil || level < fsm.Level1 || level > fsm.HighestLevel {
		a.fail("want a feature level from 1 to %d", fsm.HighestLevel)
	}
	w.rules = uint32(level)
	w.configure()
	p.line("rules of feature level %d", w.rulesInForce())
	return nil
}

// buildPolicy changes only the limits that the script names.
func buildPolicy(a *args) fsm.Command {
	update := &fsm.UpdatePolicy{}
	set := func(key string, value uint64) {
		update.Settings = append(update.Settings, fsm.PolicySetting{Name: strings.ReplaceAll(key, "-", "_"), Value: value})
	}
	number := func(key string, bits int) {
		if a.has(key) {
			set(key, a.number(key, 0, bits))
		}
	}
	flag := func(key string) {
		if given := a.has(key); a.boolean(key, false) {
			set(key, 1)
		} else if given {
			set(key, 0)
		}
	}
	number("max-dispatchers", 64)
	number("max-placements-per-node", 32)
	number("max-operators", 32)
	number("max-nodes", 32)
	number("keep-requests", 32)
	number("keep-requests-ms", 64)
	number("keep-operators", 32)
	number("keep-history", 32)
	number("keep-history-each", 32)
	number("healthy-ms", 64)
	number("keep-barriers", 32)
	number("operator-deadline-ms", 64)
	number("barrier-deadline-ms", 64)
	flag("cancel-stuck")
	flag("fence-stuck")
	number("fence-stuck-ms", 64)
	number("fail-after", 32)
	number("drain-at-once", 32)
	number("split-rows-per-second", 32)
	number("merge-rows-per-second", 32)
	number("load-window-ms", 32)
	flag("balance-off")
	flag("spread-changefeeds")
	number("moves-per-minute", 32)
	number("pack-rows-per-second", 32)
	if a.world.rulesInForce() >= fsm.Level2 {
		return update
	}
	whole, err := update.Merge(a.world.state.Meta().Policy)
	if err != nil {
		a.fail("%w", err)
	}
	return whole
}

// buildTick names incarnations by a bitmap, as the leader does.
func buildTick(a *args) fsm.Command {
	t := &fsm.Tick{ElapsedMS: tickMS}
	if a.more() {
		if ms, err := strconv.ParseUint(a.positional[0], 10, 32); err == nil {
			t.ElapsedMS = uint32(ms)
			a.positional = a.positional[1:]
		}
	}
	var renewed []fsm.Incarnation
	if a.more() {
		renewed = a.tickNodes(a.word("the nodes whose leases are renewed"))
	}
	if len(renewed) > 0 && slices.Max(renewed).Generation() != slices.Min(renewed).Generation() {
		a.fail("one tick names incarnations of one generation: write another one for the others")
		return t
	}
	t.Base, t.Bits = bitmap(renewed)
	if base, ok := a.value("base"); ok {
		t.Base = fsm.Incarnation(a.token(base))
	}
	if bits, ok := a.value("bits"); ok {
		t.Bits = a.bits(bits)
	}
	return t
}

// bits reads 1101: the first one is bit 0.
func (a *args) bits(w string) []byte {
	bits := make([]byte, (len(w)+7)/8)
	for i, c := range w {
		switch c {
		case '0':
		case '1':
			bits[i/8] |= 1 << (i % 8)
		default:
			a.fail("bits=%s: want digits 0 and 1, the first one for the base", w)
		}
	}
	return bits
}

// tickNodes reads n1,n2#3,#4 or *, which is every live node.
func (a *args) tickNodes(w string) []fsm.Incarnation {
	if w == "*" {
		return a.world.liveIncarnations()
	}
	names, err := splitList(w)
	if err != nil {
		a.fail("%w", err)
	}
	var renewed []fsm.Incarnation
	for _, name := range names {
		l := a.asNode(name)
		if l.inc == 0 {
			a.fail("%s has no incarnation: register it, or name one as #INCARNATION", name)
		}
		renewed = append(renewed, l.inc)
	}
	return renewed
}

func (w *world) liveIncarnations() []fsm.Incarnation {
	var live []fsm.Incarnation
	for n := range w.state.Nodes() {
		if n.Status == fsm.NodeStatusLive {
			live = append(live, n.Incarnation)
		}
	}
	return live
}

func bitmap(renewed []fsm.Incarnation) (fsm.Incarnation, []byte) {
	if len(renewed) == 0 {
		return 0, nil
	}
	base := slices.Min(renewed)
	bits := make([]byte, (slices.Max(renewed)-base)/8+1)
	for _, inc := range renewed {
		bits[(inc-base)/8] |= 1 << ((inc - base) % 8)
	}
	return base, bits
}
