// Package reconciler keeps each changefeed's tables in agreement with the catalogs of its source and its sink, while this server leads.
//
// In each round, an agent compares the three lists and returns their differences. Most differences are only lag: the source is ahead of
// the changefeed. A difference therefore counts only once it has outlasted the watermark:
//
//  1. A round finds it in a snapshot of the source, which precedes some position P.
//  2. The watermark reaches P, so the changefeed and its sink have everything that the snapshot had.
//  3. A later round finds it again, and the table has not changed at the source in between.
//
// The leader then repairs it if that is safe, and otherwise reports it, which degrades the changefeed's health. It also reports one whose
// repair fails. A new leader finds the differences again, and until then health shows the findings that its predecessor has stored.
//
// A replica that someone else has replaced is reported at once, and has its rows verified (doubts.go).
package reconciler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
)

const (
	// roundEvery is the pause after a round that has left nothing to do, and shortestPause that after any other.
	roundEvery    = 15 * time.Second
	shortestPause = time.Second
)

// Reconciler runs the reconciliations of one server. Its methods are safe for concurrent use.
type Reconciler struct {
	host   *host.Host
	tasks  *taskboard.Board
	verify VerifyFunc

	mu    sync.Mutex // guards feeds, and their field watched
	feeds map[fsm.ChangefeedID]*feedState
}

// New returns a reconciler that does nothing until it is called.
func New(h *host.Host, tasks *taskboard.Board, verify VerifyFunc) *Reconciler {
	return &Reconciler{host: h, tasks: tasks, verify: verify, feeds: map[fsm.ChangefeedID]*feedState{}}
}

// Outcome is what a round has left to do.
type Outcome struct {
	// Reported lists the differences that the user has to repair.
	Reported []*weirv1.CatalogDifference
	// Unsettled lists those that are being repaired, or that lag may still explain. Pending lists those of tables with a logged change
	// that the changefeed has yet to reach.
	Unsettled, Pending []*weirv1.CatalogDifference
	// Position follows the round's snapshot and its repairs. It is zero if there was no difference.
	Position fsm.Position

	view *fsm.View // that the round has compared; nil if there was none
}

// Verifying reports whether only verifications are unsettled, which can take hours.
func (o *Outcome) Verifying() bool {
	return !slices.ContainsFunc(o.Unsettled, func(d *weirv1.CatalogDifference) bool { return !needsVerification(d) })
}

// Changed reports whether the changefeed has been repaired between an earlier state of it and the round.
func (o *Outcome) Changed(feed fsm.Changefeed) bool {
	if o.view == nil {
		return false
	}
	now, _ := o.view.ChangefeedByID(feed.ID)
	return now.Catalog.RepairedAt != feed.Catalog.RepairedAt
}

// isOutdated reports whether the watermark has passed the unsettled differences, or the user has added or dropped a reported table.
func (o *Outcome) isOutdated(feed fsm.Changefeed) bool {
	if !o.Verifying() && !feed.Watermark.Less(o.Position) {
		return true
	}
	if len(o.Reported) == 0 {
		return false
	}
	before, _ := o.view.ChangefeedByID(feed.ID)
	return before.Catalog.Outsiders != feed.Catalog.Outsiders
}

// Sweep starts the background rounds of each running changefeed in the leader's view that has none.
func (r *Reconciler) Sweep(ctx context.Context, view *fsm.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, state := range r.feeds {
		if _, exists := view.ChangefeedByID(id); !exists && !state.watched {
			delete(r.feeds, id)
		}
	}
	for feed := range view.Changefeeds() {
		if !fsm.HasSlot(feed.Source) || feed.Status != fsm.ChangefeedRunning {
			continue
		}
		if state := r.stateOf(feed.ID); !state.watched {
			state.watched = true
			r.host.Go(func() { r.watch(ctx, feed.ID, state) })
		}
	}
}

// stateOf requires r.mu.
func (r *Reconciler) stateOf(id fsm.ChangefeedID) *feedState {
	if r.feeds[id] == nil {
		r.feeds[id] = &feedState{turn: make(chan struct{}, 1)}
	}
	return r.feeds[id]
}

func (r *Reconciler) watch(ctx context.Context, id fsm.ChangefeedID, state *feedState) {
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		state.watched = false
	}()
	verifying, stop := context.WithCancel(ctx)
	defer stop()
	for {
		outcome, err := r.Round(ctx, id)
		_, failed := errors.AsType[*apierror.TaskError](err)
		soon := (err != nil && !failed) || !r.tasks.HasAgent()
		worthwhile := func(feed fsm.Changefeed) bool {
			r.startVerifying(verifying, &state.doubts) // any round may have found a doubt, not only these
			return soon || outcome.isOutdated(feed) || state.doubts.hasNews()
		}
		if !r.pause(ctx, id, worthwhile) {
			return
		}
	}
}

// pause waits until the next round is due, or worthwhile. It returns false if there is to be none.
func (r *Reconciler) pause(ctx context.Context, id fsm.ChangefeedID, worthwhile func(fsm.Changefeed) bool) bool {
	for waited := time.Duration(0); waited < roundEvery; waited += shortestPause {
		if r.host.Sleep(ctx, shortestPause) != nil {
			return false
		}
		view, err := r.host.LeaderView()
		if err != nil {
			return false
		}
		if feed, _ := view.ChangefeedByID(id); feed.Status != fsm.ChangefeedRunning || worthwhile(feed) {
			return feed.Status == fsm.ChangefeedRunning
		}
	}
	return true
}

// Round compares a changefeed's three lists now. If the changefeed is running, it also repairs the differences that have outlasted
// the watermark. The outcome is empty if no agent can compare them.
func (r *Reconciler) Round(ctx context.Context, id fsm.ChangefeedID) (Outcome, error) {
	if !r.tasks.HasAgent() {
		return Outcome{}, nil
	}
	r.mu.Lock()
	state := r.stateOf(id)
	r.mu.Unlock()
	select {
	case state.turn <- struct{}{}:
		defer func() { <-state.turn }()
	case <-ctx.Done():
		return Outcome{}, context.Cause(ctx)
	}
	view, err := r.host.LeaderView()
	if err != nil {
		return Outcome{}, err
	}
	feed, exists := view.ChangefeedByID(id)
	if !exists || feed.Status == fsm.ChangefeedIsRemoving {
		return Outcome{}, taskboard.ErrObsolete
	}
	state.follow(view, feed)
	current := &round{Reconciler: r, state: state, view: view, feed: feed, outcome: Outcome{view: view}}
	err = current.run(ctx)
	if !errors.Is(err, taskboard.ErrObsolete) && ctx.Err() == nil {
		nowMS := r.host.Wall()
		state.noteResult(nowMS, err)
		findings := state.findings(nowMS, &current.outcome)
		r.host.Leader.ObserveTables(feed, findings)
		if len(findings) > 0 || state.refutesStored() {
			err = cmp.Or(err, current.storeFindings(ctx, findings))
		}
	}
	return current.outcome, err
}

// MayRepair runs a round, and reports whether a later one may still copy a table.
func (r *Reconciler) MayRepair(ctx context.Context, id fsm.ChangefeedID, table *weirv1.TableRef) bool {
	outcome, err := r.Round(ctx, id)
	return errors.Is(err, taskboard.ErrObsolete) || slices.ContainsFunc(outcome.Unsettled, func(d *weirv1.CatalogDifference) bool {
		return proto.Equal(d.GetTable(), table)
	})
}
