package dev

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
)

// behaviours has one sentence for each of the design's four behaviours. A step sets its sentence only after it has seen the behaviour, and
// fails the demo otherwise.
type behaviours struct{ admission, ownership, ownerCheck, droppedReport, selfFencing string }

func (b *behaviours) lines() []string {
	return []string{
		"",
		"what the state machine did in this run:",
		"  1. Operators race, and one wins: " + b.admission,
		"  2. Ownership survives the leader: " + b.ownership,
		"  3. Only owners count at a barrier: " + b.ownerCheck,
		"     " + b.droppedReport,
		"  4. An agent fences itself: " + b.selfFencing,
	}
}

// racers is the number of moves that race for one dispatcher.
const racers = 8

// race requests several moves of one placement at the same moment, and returns the admissions.
func (d *demo) race(ctx context.Context, chosen *weirv1.Dispatcher, destinations []string) ([]*weirv1.Admission, error) {
	admissions, errs := make([]*weirv1.Admission, racers), make([]error, racers)
	var requests sync.WaitGroup
	for i := range racers {
		requests.Go(func() {
			admissions[i], errs[i] = d.api.AdmitOperator(ctx, moveOf(chosen, destinations[i%len(destinations)]))
		})
	}
	requests.Wait()
	var winners []*weirv1.Admission
	for i, err := range errs {
		switch failure, failed := errors.AsType[*client.Error](err); {
		case err == nil:
			winners = append(winners, admissions[i])
		case !failed || failure.Class != client.Rejected:
			return nil, err
		default:
			d.logf("a move is rejected: %v", err)
		}
	}
	return winners, nil
}

// moveOf is rejected unless the dispatcher still has the given placement.
func moveOf(one *weirv1.Dispatcher, to string) *weirv1.OperatorSpec {
	return &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: one.GetId(), From: one.GetNode(), To: to, ExpectEpoch: one.GetEpoch(),
	}
}

// reportAsFormerOwner tells the leader that a placement which has ended is waiting at the next sync point. If that counted, the barrier
// could be written before the new owner has written its rows.
//
// An agent that works correctly sends no such report, so the demo opens a session in the agent's name. It holds the agent's own traffic
// back meanwhile, because the agent would otherwise take its session back before the answer has arrived.
func (d *demo) reportAsFormerOwner(ctx context.Context, former *weirv1.Dispatcher) (fsm.Reason, error) {
	feed, err := d.api.Changefeed(ctx, feedName, nil)
	if err != nil {
		return 0, err
	}
	status, err := d.api.Status(ctx, false, nil)
	if err != nil {
		return 0, err
	}
	at, _ := fsm.NextSyncPoint(syncEvery, show.ToPosition(feed.GetWatermark()))
	report := fsm.BarrierReport{
		Key:   fsm.BarrierKey{Changefeed: fsm.ChangefeedID(feed.GetId()), Run: feed.GetRun(), At: at},
		Pairs: []fsm.Pair{{Dispatcher: fsm.DispatcherID(former.GetId()), Epoch: fsm.Epoch(former.GetEpoch())}},
		What:  fsm.BarrierReportWaiting, Spec: fsm.SyncPointSpec(),
	}
	defer d.fleet.byName(former.GetNode()).link.partition()()
	ctx, cancel := context.WithTimeout(ctx, faultLimit)
	defer cancel()
	stream, err := d.api.NodeDialer().Open(ctx, session.Hello{
		Cluster: status.GetCluster(), Node: fsm.NodeName(former.GetNode()), Incarnation: fsm.Incarnation(former.GetIncarnation()),
		Protocol: session.Protocol, Schemes: &session.Schemes{Sources: []string{wal2json.Scheme}, Sinks: []string{sqlite.Scheme}},
	})
	if err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, stream.Close)
	err = stream.Send(session.FromNode{Barrier: &session.BarrierReport{Seq: 1, Reports: []fsm.BarrierReport{report}}})
	for err == nil {
		var response session.FromLeader
		response, err = stream.Recv()
		if response.Close != nil {
			return 0, fmt.Errorf("the leader has closed the session with %s: %s", response.Close.Reason, response.Close.Text)
		}
		if response.Barrier != nil && len(response.Barrier.Answers) == 1 {
			return response.Barrier.Answers[0], nil
		}
	}
	return 0, fmt.Errorf("the leader has not answered the report: %w", err)
}

// checkOwnerCheck follows a move from one placement to another.
func (d *demo) checkOwnerCheck(ctx context.Context, r *faultResults, former *weirv1.Dispatcher, owner string) error {
	answer, err := d.reportAsFormerOwner(ctx, former)
	if err != nil {
		return err
	}
	d.logf("a barrier report for dispatcher %d, sent in the name of its former owner %s, is answered with %s", former.GetId(), former.GetNode(), answer)
	if answer != fsm.ReportStale {
		return fmt.Errorf("the leader did not ignore a former owner's barrier report, and answered %s", answer)
	}
	r.seen.ownerCheck = fmt.Sprintf("a report in the name of %s was ignored, because dispatcher %d had moved to %s.", former.GetNode(), former.GetId(), owner)
	return nil
}

// inForce stands for the reason of a placement that has not ended.
const inForce = ""

// byEnd groups placements by the reason for which they have ended since they were read.
func (d *demo) byEnd(ctx context.Context, placements []*weirv1.Dispatcher) (map[string][]*weirv1.Dispatcher, error) {
	groups := map[string][]*weirv1.Dispatcher{}
	for _, one := range placements {
		history, err := d.api.History(ctx, one.GetId(), nil)
		if err != nil {
			return nil, err
		}
		records := history.GetRecords()
		at := slices.IndexFunc(records, func(r *weirv1.PlacementRecord) bool { return r.GetEpoch() == one.GetEpoch() })
		switch {
		case history.GetDispatcher().GetEpoch() == one.GetEpoch():
			groups[inForce] = append(groups[inForce], one)
		case at >= 0:
			groups[records[at].GetReason()] = append(groups[records[at].GetReason()], one)
		default:
			return nil, fmt.Errorf("the leader has forgotten that %s owned dispatcher %d", one.GetNode(), one.GetId())
		}
	}
	return groups, nil
}
