package reconciler

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// A replica is in doubt if someone else has replaced or rewritten it. The sink stores that, so each round reports the replica until an agent
// has been told that all its rows are equal, or has had it copied. The leader only runs the verifications, one table of a changefeed at a
// time, and passes their verdicts on. Each belongs to one version of the difference, so a second change needs a second verification.

const (
	// quietPeriodMS is the wait before a verification. A restore consists of several statements, and MySQL's catalog shows no second change
	// within the same second.
	quietPeriodMS = 1000
	// A verification without a verdict is repeated after a pause that doubles between these bounds.
	minRetryMS, maxRetryMS = 2000, 10 * 60 * 1000
)

// VerifyFunc compares the rows of a table until it has read all, or has found one that is missing or changed at the sink.
type VerifyFunc func(ctx context.Context, table fsm.TableID) (*weirv1.TableVerification, error)

// doubts has a changefeed's replicas that are in doubt. Its methods are safe for concurrent use.
type doubts struct {
	mu     sync.Mutex
	tables map[fsm.TableID]*doubt
	// working is set while a goroutine runs the verifications that are due.
	working atomic.Bool
}

type doubt struct {
	version uint64
	// dueMS is when the verification may begin.
	dueMS, retryMS int64
	// cancel ends the verification; it is nil unless one is running.
	cancel   context.CancelFunc
	obstacle string
	verdict  *weirv1.DoubtVerdict
	// delivered is set once a round has been given the verdict.
	delivered bool
}

func needsVerification(d *weirv1.CatalogDifference) bool {
	return d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_VERIFY && d.GetCertain()
}

// awaitsUser reports whether a difference is the doubt about a table that the user has to repair first.
func awaitsUser(d *weirv1.CatalogDifference, reported []*weirv1.CatalogDifference) bool {
	return d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_VERIFY &&
		slices.ContainsFunc(reported, func(other *weirv1.CatalogDifference) bool { return other.GetTableId() == d.GetTableId() })
}

// update takes the doubts from a round's differences. A verdict is kept while its table has any difference, because its repair can take
// several rounds.
func (ds *doubts) update(differences []*weirv1.CatalogDifference, nowMS int64) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	next := map[fsm.TableID]*doubt{}
	for _, d := range differences {
		id := fsm.TableID(d.GetTableId())
		switch known := ds.tables[id]; {
		case needsVerification(d) && (known == nil || known.version != d.GetVersion()):
			next[id] = &doubt{version: d.GetVersion(), dueMS: nowMS + quietPeriodMS}
		case known != nil && next[id] == nil:
			next[id] = known
		}
	}
	for id, d := range ds.tables {
		if next[id] != d && d.cancel != nil {
			d.cancel()
		}
	}
	ds.tables = next
}

// verdict returns nil if the table has none.
func (ds *doubts) verdict(table fsm.TableID) *weirv1.DoubtVerdict {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := ds.tables[table]
	if d == nil {
		return nil
	}
	d.delivered = d.verdict != nil
	return proto.CloneOf(d.verdict)
}

// noteMarked records that the cluster's state has the table's difference.
func (ds *doubts) noteMarked(table fsm.TableID) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d := ds.tables[table]; d != nil && d.verdict != nil {
		d.verdict.Marked = true
	}
}

// NoteEqual tells the reconciler that a verification has found a table equal. An earlier verdict that its rows differ is then
// discarded, because a repair of single rows changes nothing that a round could see.
func (r *Reconciler) NoteEqual(feed fsm.ChangefeedID, table fsm.TableID) {
	r.mu.Lock()
	ds := &r.stateOf(feed).doubts
	r.mu.Unlock()
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d := ds.tables[table]; d != nil && (d.verdict.GetWrongRows() || d.verdict.GetExtraRows()) {
		delete(ds.tables, table)
	}
}

func (ds *doubts) isEmpty() bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return len(ds.tables) == 0
}

// hasNews reports whether a verdict is waiting for a round.
func (ds *doubts) hasNews() bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, d := range ds.tables {
		if d.verdict != nil && !d.delivered {
			return true
		}
	}
	return false
}

// obstacle returns the clause that says why the table's last verification had no verdict, or "".
func (ds *doubts) obstacle(table fsm.TableID) string {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d := ds.tables[table]; d != nil && d.obstacle != "" {
		return "; the last attempt failed: " + d.obstacle
	}
	return ""
}

// begin returns a doubt whose verification is due, or nil. cancel is called if that verification becomes pointless.
func (ds *doubts) begin(nowMS int64, cancel context.CancelFunc) (table fsm.TableID, due *doubt) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for id, d := range ds.tables {
		if d.verdict == nil && d.dueMS <= nowMS && (due == nil || d.dueMS < due.dueMS) {
			table, due = id, d
		}
	}
	if due != nil {
		due.cancel = cancel
	}
	return table, due
}

// end stores the result of a verification.
func (ds *doubts) end(d *doubt, nowMS int64, found *weirv1.TableVerification, err error) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d.cancel, d.obstacle = nil, ""
	wrong := found.GetMissing()+found.GetChanged() > 0
	switch {
	case err != nil:
		d.obstacle = err.Error()
	case !wrong && found.GetReason() != "":
		d.obstacle = found.GetReason() + ": " + found.GetDetail()
	default:
		d.verdict = &weirv1.DoubtVerdict{Doubt: d.version, WrongRows: wrong, ExtraRows: found.GetExtra() > 0}
	}
	d.retryMS = min(max(2*d.retryMS, minRetryMS), maxRetryMS)
	d.dueMS = nowMS + d.retryMS
}

// startVerifying runs a changefeed's verifications in the background, until none is due or ctx ends.
func (r *Reconciler) startVerifying(ctx context.Context, ds *doubts) {
	if ds.isEmpty() || !ds.working.CompareAndSwap(false, true) {
		return
	}
	r.host.Go(func() {
		defer ds.working.Store(false)
		for more := true; more && ctx.Err() == nil; {
			more = r.verifyNext(ctx, ds)
		}
	})
}

func (r *Reconciler) verifyNext(ctx context.Context, ds *doubts) (verified bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	table, d := ds.begin(r.host.Wall(), cancel)
	if d == nil {
		return false
	}
	found, err := r.verify(ctx, table)
	ds.end(d, r.host.Wall(), found, err)
	return true
}
