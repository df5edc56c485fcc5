package dispatcher

import (
	"strconv"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// assignment is what all parts of a worker share: the placement that it runs, and the status that it reports.
type assignment struct {
	node      *Node
	inc       *workload
	placement *noderuntime.Placement
	pair      session.Pair
	work      *fsm.Work
	log       hclog.Logger

	activity activity
	yielding stopwatch // see yieldsToStarts

	mu    sync.Mutex // guards state, which the heartbeat reads
	state WorkerStatus
}

func newAssignment(inc *workload, p *noderuntime.Placement) *assignment {
	work := &p.Work
	return &assignment{
		node: inc.node, inc: inc, placement: p, pair: p.Pair, work: work, log: p.Log,
		state: WorkerStatus{
			Dispatcher: p.Pair.Dispatcher, Epoch: p.Pair.Epoch, Changefeed: work.Changefeed,
			Table: TableName{work.Schema, work.Table}, Span: work.Span, Trigger: work.Trigger,
			Phase: PhaseStarting, Position: work.Start,
		},
	}
}

func (a *assignment) table() sinkTable { return sinkTableOf(a.work) }

// Position returns the position up to which all rows are written and all barriers passed.
func (a *assignment) Position() fsm.Position {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Position
}

func (a *assignment) setPhase(p WorkerPhase) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Phase = p
}

// updateStatus changes the worker's status and schedules it for a heartbeat. It releases a.mu first, because the incarnation's
// lock must be taken before a worker's.
func (a *assignment) updateStatus(change func(s *WorkerStatus)) {
	a.mu.Lock()
	change(&a.state)
	a.mu.Unlock()
	a.placement.MarkProgress()
}

func (a *assignment) status() WorkerStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

// sessionName identifies this incarnation in the sink's fence rows.
func (a *assignment) sessionName() string {
	return string(a.node.cfg.Node) + "/" + strconv.FormatUint(uint64(a.inc.ID), 10)
}

func (a *assignment) clearLastError() {
	if a.status().LastError != "" {
		a.updateStatus(func(s *WorkerStatus) { s.LastError = "" })
	}
}

// advancePosition raises the reported position. All rows up to it must be written and all barriers passed.
func (a *assignment) advancePosition(to fsm.Position) {
	if a.Position().Less(to) {
		a.updateStatus(func(s *WorkerStatus) { s.Position = to })
	}
}

// tableArguments names the worker's table for a weir table command.
func (a *assignment) tableArguments() string {
	return shellword.Quote(a.work.Changefeed) + " --table " + shellword.Quote(a.table().table.String())
}
