package reconciler

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// A round compares the source's catalog with the changefeed's tables. A difference alone proves nothing, because the schema change that
// causes it may still be on its way through the log. The leader therefore follows each difference from round to round:
//
//  1. It is found, at some position of the source.
//  2. It is confirmed if it still exists when the changefeed's watermark has passed that position. No barrier will then remove it.
//  3. Weir repairs it if it can. Otherwise, or if it outlasts the repairs, it is reported.
//
// A difference that a round no longer finds is forgotten. All of this is in the leader's memory, so a new leader starts again at step 1.

const (
	// A difference is reported if it is still there repairPatienceMS after it was confirmed. It is no longer repaired after maxRepairs,
	// because each repair may copy a whole table.
	repairPatienceMS = 25_000
	maxRepairs       = 3
)

// feedState is what the leader remembers between the rounds of one changefeed.
type feedState struct {
	// watched means that a goroutine runs the changefeed's periodic rounds.
	watched bool
	doubts  doubts
	// turn is held during a round, and guards the remaining fields.
	turn chan struct{}

	epoch epoch
	// checked has the digests of the tables that need no comparison while they stay the same.
	checked map[fsm.TableID]uint64
	// suspects has exactly the differences of the latest comparison.
	suspects map[subject]*suspect
	// repairs counts the repairs of each subject since its table was last found in order.
	repairs map[subject]int
	// failure is that of the latest round, and failingSinceMS when the rounds began to fail. Both are zero unless that round has failed.
	failure        *apierror.TaskError
	failingSinceMS int64
	// compared is set once a round of this epoch has had a result.
	compared bool
}

// epoch is what a feedState is valid for.
type epoch struct {
	term, run    uint64
	source, sink string
}

// subject identifies a difference across rounds.
type subject struct {
	action weirv1.CatalogAction
	table  fsm.TableID
	id     uint32
	name   fsm.TableRef
}

func subjectOf(d *weirv1.CatalogDifference) subject {
	return subject{d.GetAction(), fsm.TableID(d.GetTableId()), d.GetSourceId(), nameOf(d)}
}

func nameOf(d *weirv1.CatalogDifference) fsm.TableRef {
	return fsm.TableRef{Schema: d.GetTable().GetSchema(), Name: d.GetTable().GetName()}
}

// suspect is a difference that the latest round has found.
type suspect struct {
	*weirv1.CatalogDifference
	// foundAt is the position that the watermark must pass to confirm it. A further change of the table, or a repair, advances it.
	foundAt fsm.Position
	// confirmedMS is when it was first confirmed, or 0. It is never reset, so that changes and repairs cannot postpone the report for ever.
	confirmedMS int64
	// reported means that health shows it. If it degrades health, that is so from when it was found, which reportedMS then has.
	reported   bool
	reportedMS int64
	// inherited means that the epoch's first round has found it, so that a former leader may have reported it.
	inherited bool
}

// follow discards what is known about another term, run, source or sink.
func (s *feedState) follow(view *fsm.View, feed fsm.Changefeed) {
	if now := (epoch{view.Meta().Term, feed.Run, feed.Source, feed.Sink}); now != s.epoch {
		s.epoch, s.failure, s.failingSinceMS, s.compared = now, nil, 0, false
		s.checked, s.suspects, s.repairs = map[fsm.TableID]uint64{}, map[subject]*suspect{}, map[subject]int{}
		s.doubts.update(nil, 0)
	}
}

// observe replaces the suspects with the differences of a snapshot that precedes the position at, and returns them in the same order.
func (s *feedState) observe(differences []*weirv1.CatalogDifference, at fsm.Position) []*suspect {
	all, next := make([]*suspect, len(differences)), make(map[subject]*suspect, len(differences))
	for i, d := range differences {
		known, found := s.suspects[subjectOf(d)]
		if !found {
			known = &suspect{inherited: !s.compared}
		}
		if !found || known.GetVersion() != d.GetVersion() {
			known.foundAt = at
		}
		known.CatalogDifference = d
		all[i], next[subjectOf(d)] = known, known
	}
	s.suspects, s.compared = next, true
	return all
}

// refutesStored reports whether the lack of findings shows that the stored ones are gone. They may be a former leader's, and it can take
// several rounds to confirm a difference again.
func (s *feedState) refutesStored() bool {
	for _, d := range s.suspects {
		if d.inherited && d.GetReason() != "" {
			return false
		}
	}
	return s.compared
}
