package noderuntime

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// The causes with which a runner's contexts are cancelled.
var (
	errStopped = errors.New("a stop was ordered")
	errDropped = errors.New("the incarnation has ended")
)

// Placement is a dispatcher that an incarnation runs under one epoch. It lasts from the start order until its [Runner] returns,
// and is the runner's means of talking to the runtime. Its methods are safe for concurrent use.
type Placement struct {
	// The exported fields never change.
	Pair session.Pair
	Work fsm.Work
	Log  hclog.Logger

	inc      *Incarnation
	resource Resource
	runner   Runner

	contexts               func() (hard, soft context.Context) // the arguments of Runner.Run
	cancelHard, cancelSoft context.CancelCauseFunc

	stopCause atomic.Uint32

	// Guarded by inc.mu.
	ran       bool             // the runner has called Running
	sent      session.Progress // the progress that was last sent in this session
	sentState bool             // a stall or a long write was sent in this session or an earlier one
}

func newPlacement(inc *Incarnation, pair session.Pair, work *fsm.Work, resource Resource) *Placement {
	hard, cancelHard := context.WithCancelCause(context.Background())
	soft, cancelSoft := context.WithCancelCause(hard)
	log := inc.Log.With("dispatcher", uint64(pair.Dispatcher), "epoch", pair.Epoch.String())
	if work.Group != "" {
		log = log.With("token", uint64(pair.Epoch))
	}
	return &Placement{
		Pair: pair, Work: *work, Log: log,
		inc: inc, resource: resource, sent: session.Progress{LagMS: -1},
		contexts:   func() (context.Context, context.Context) { return hard, soft },
		cancelHard: cancelHard, cancelSoft: cancelSoft,
	}
}

// stop cancels the runner's soft context.
func (p *Placement) stop() { p.cancelSoft(errStopped) }

// StopCause returns the cause in the order that has canceled the soft context, or zero.
func (p *Placement) StopCause() fsm.StopCause { return fsm.StopCause(p.stopCause.Load()) }

// Drop cancels both of the runner's contexts. The runtime calls it when the incarnation ends. A runner may call it too, to
// interrupt its own work when a stop takes too long.
func (p *Placement) Drop() { p.cancelHard(errDropped) }

// Running reports to the leader that the placement has started. The runner must not hold the incarnation's lock.
func (p *Placement) Running() {
	inc := p.inc
	inc.mu.Lock()
	p.ran = true
	if !inc.dropped && inc.active[p.Pair] == p {
		inc.table.Running(p.Pair)
	}
	inc.mu.Unlock()
	inc.Wake()
}

// Works reports that the placement gets its work done. The scheduler waits for that before it gives a new worker further shards.
func (p *Placement) Works() {
	inc := p.inc
	inc.mu.Lock()
	defer inc.mu.Unlock()
	if inc.active[p.Pair] != p {
		return
	}
	if len(inc.working) == 0 {
		signal(inc.urgent)
	}
	inc.working[p.Pair] = true
}

// Abandon declares that the runner is not expected to return. A graceful shutdown then ends as soon as the leader has released all
// other placements. This one is not reported as stopped unless the runner does return.
func (p *Placement) Abandon() {
	inc := p.inc
	inc.mu.Lock()
	defer inc.mu.Unlock()
	inc.abandoned[p.Pair] = true
	signal(inc.settled)
}

// run is the placement's goroutine. Only the runner's return releases the key range and queues the final report.
func (p *Placement) run() {
	final := p.runner.Run(p.contexts())
	p.Drop()

	inc := p.inc
	inc.node.ranges.release(p.resource, p.Work.Span, p.Pair)
	inc.mu.Lock()
	delete(inc.active, p.Pair)
	delete(inc.abandoned, p.Pair)
	delete(inc.working, p.Pair)
	delete(inc.unreported, p.Pair)
	inc.extension.PlacementEnded(p.Pair)
	report := final.placementReport(p.Pair, p.ran)
	if inc.stopping && report.Reason == "" {
		report.Reason, report.Detail = fsm.EndedByGoodbye, cmp.Or(report.Detail, "planned stop")
	}
	inc.lostData = inc.lostData || final.LostData
	inc.table.End(p.Pair, report)
	inc.table.Explain(p.Pair, final.Failure)
	if (inc.stopping || inc.dropped) && len(inc.active) == 0 {
		inc.closeDrained()
	}
	inc.mu.Unlock()
	inc.Wake()
}

// placementReport returns "start failed" for the failure of a placement that never ran, and otherwise "stopped".
func (f FinalReport) placementReport(pair session.Pair, ran bool) fsm.PlacementReport {
	r := fsm.PlacementReport{
		Dispatcher: pair.Dispatcher, Epoch: pair.Epoch,
		What: fsm.ReportStopped, Reason: f.Reason, Detail: TruncateDetail(f.Detail), Fatal: f.Fatal, Notes: f.Notes,
	}
	if !ran && f.Reason != "" {
		r.What = fsm.ReportStartFailed
	}
	if f.HasPosition {
		r.HasPosition, r.Position = true, f.Position
	}
	return r
}

// maxDetail limits the bytes of text in a report, so that a full message of reports fits into one Raft entry.
const maxDetail = 1000

// TruncateDetail prepares a message for a report or a heartbeat. It truncates a long one at a character boundary. It also
// replaces invalid UTF-8, which protobuf cannot encode: a single such message would break every session that tried to send it.
func TruncateDetail(s string) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= maxDetail {
		return s
	}
	cut := maxDetail
	for cut > 0 && s[cut]&0xC0 == 0x80 {
		cut--
	}
	return s[:cut] + "..."
}
