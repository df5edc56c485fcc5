package verification

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
)

const (
	// parallelTables is how many tables a verification compares at once. A table with differences mostly waits for the sink.
	parallelTables = 6
	// catchUpPatience bounds the wait for tables that were created just before the verification.
	catchUpPatience = 30 * time.Second
	// maxTablePasses bounds the passes over tables that have joined meanwhile.
	maxTablePasses = 10
)

var errUnscheduled = errors.New("the changefeed has stopped, or its schedule was removed")

// verification is one comparison of a changefeed's tables.
type verification struct {
	verifier *Verifier
	feed     fsm.Changefeed // at the start
	patterns []string
	repair   bool
	// A scheduled verification compares one table at a time, and rests between slices.
	scheduled bool

	mu        sync.Mutex
	tables    map[fsm.TableID]*tableComparison
	tableLeft bool // during its comparison
}

func (vr *Verifier) newVerification(view *fsm.View, name string, patterns []string) (*verification, error) {
	feed, err := ComparableFeed(view, name)
	if err != nil {
		return nil, err
	}
	if err := commands.CheckVerifiable(feed); err != nil {
		return nil, err
	}
	return &verification{verifier: vr, feed: feed, patterns: patterns, tables: map[fsm.TableID]*tableComparison{}}, nil
}

// current returns the leader's state. It fails if the changefeed has been removed, rewound or given another source or sink,
// since the findings so far would then describe something else.
func (v *verification) current() (*fsm.View, fsm.Changefeed, error) {
	view, err := v.verifier.host.LeaderView()
	if err != nil {
		return nil, fsm.Changefeed{}, err
	}
	feed, err := ComparableFeed(view, v.feed.Name)
	if err == nil && (feed.ID != v.feed.ID || feed.Run != v.feed.Run || feed.Source != v.feed.Source || feed.Sink != v.feed.Sink) {
		err = apierror.TaskFailure(taskreason.Incomplete, "changefeed %s was rewound or changed during its verification", feed.Name).
			Next("verify it again")
	}
	if err == nil && v.scheduled && (feed.Verification.EveryMS == 0 || feed.Status != fsm.ChangefeedRunning) {
		err = errUnscheduled
	}
	return view, feed, err
}

func (v *verification) run(ctx context.Context) error {
	start, err := v.verifier.SourcePosition(ctx, v.feed)
	if err != nil {
		return err
	}
	if err := v.repairFirst(ctx); err != nil {
		return err
	}
	// The state learns of a new table only when the changefeed reaches its creation. The other tables need not wait for that.
	if v.checkPatterns() == nil {
		if err := v.compareNewTables(ctx); err != nil {
			return err
		}
	}
	if err := v.awaitWatermark(ctx, start); err != nil {
		return err
	}
	if err := v.compareRemainingTables(ctx); err != nil {
		return err
	}
	if err := v.compareCatalogs(ctx, start); err != nil {
		return err
	}
	if len(v.patterns) > 0 {
		return v.checkPatterns()
	}
	return v.record(ctx, &fsm.FinishVerification{ID: v.feed.ID, NotCompared: v.report(false).GetNotCompared()})
}

// compareRemainingTables compares the tables that have joined since the first pass. It makes another pass if a table has
// left during its comparison: the state records a rename as one table leaving and another joining, and the latter must be
// compared too.
func (v *verification) compareRemainingTables(ctx context.Context) error {
	for range maxTablePasses {
		v.tableLeft = false
		if err := v.compareNewTables(ctx); err != nil || !v.tableLeft {
			return err
		}
	}
	return apierror.TaskFailure(taskreason.Incomplete, "the tables of changefeed %s keep being renamed or dropped", v.feed.Name).
		Next("verify it later")
}

func (v *verification) awaitWatermark(ctx context.Context, at fsm.Position) error {
	for waited := time.Duration(0); waited < catchUpPatience; waited += host.PollPeriod {
		_, feed, err := v.current()
		if err != nil || feed.Status != fsm.ChangefeedRunning || !feed.Watermark.Less(at) {
			return err
		}
		if err := v.verifier.host.Sleep(ctx, host.PollPeriod); err != nil {
			return err
		}
	}
	return nil
}

// checkPatterns rejects a name or pattern that matches no table. A misspelled name would otherwise give a result without
// differences.
func (v *verification) checkPatterns() error {
	view, _, err := v.current()
	if err != nil {
		return err
	}
	unmatched := slices.Clone(v.patterns)
	match := func(name fsm.TableRef) {
		unmatched = slices.DeleteFunc(unmatched, func(pattern string) bool { return tablepattern.Match(pattern, name) })
	}
	for _, t := range v.tables {
		match(t.selectedAs)
	}
	for t := range view.Tables(v.feed.ID) {
		if !t.Trigger && !t.Dropping {
			match(fsm.TableRef{Schema: t.Schema, Name: t.Name})
		}
	}
	if len(unmatched) > 0 {
		return apierror.RejectedAt(fsm.UnknownTable, fsm.Facts{Changefeed: v.feed.Name, Table: unmatched[0]}, view.Meta().Index)
	}
	return nil
}

// compareNewTables compares the selected tables that have not been compared yet.
func (v *verification) compareNewTables(ctx context.Context) error {
	view, _, err := v.current()
	if err != nil {
		return err
	}
	added := v.addTables(view)
	queue := make(chan *tableComparison, len(added))
	for _, t := range added {
		queue <- t
	}
	close(queue)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	workers := parallelTables
	if v.scheduled {
		workers = 1
	}
	var working sync.WaitGroup
	for range min(workers, len(added)) {
		working.Go(func() {
			if err := v.compareAll(ctx, queue); err != nil {
				cancel(err)
			}
		})
	}
	working.Wait()
	return context.Cause(ctx)
}

func (v *verification) addTables(view *fsm.View) (added []*tableComparison) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.patterns) == 0 { // a renamed table would be listed under both names
		maps.DeleteFunc(v.tables, func(id fsm.TableID, _ *tableComparison) bool {
			t, exists := view.Table(id)
			return !exists || t.Dropping
		})
	}
	for t := range view.Tables(v.feed.ID) {
		name := fsm.TableRef{Schema: t.Schema, Name: t.Name}
		if t.Trigger || t.Dropping || v.tables[t.ID] != nil || (len(v.patterns) > 0 && !tablepattern.MatchAny(v.patterns, name)) {
			continue
		}
		v.tables[t.ID] = &tableComparison{
			verification: v, id: t.ID, selectedAs: name, found: &weirv1.TableVerification{Table: &weirv1.TableRef{Schema: t.Schema, Name: t.Name}},
		}
		added = append(added, v.tables[t.ID])
	}
	return added
}

func (v *verification) compareAll(ctx context.Context, queue <-chan *tableComparison) error {
	for t := range queue {
		err := t.run(ctx)
		if errors.Is(err, errTableDropped) {
			v.update(func() {
				delete(v.tables, t.id)
				v.tableLeft = true
			})
		} else if err != nil {
			return err
		}
	}
	return nil
}

// update changes what report reads.
func (v *verification) update(change func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change()
}
