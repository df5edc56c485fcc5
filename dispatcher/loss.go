package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

// A sink can lose commits that it has acknowledged, for example in a failover to an asynchronous standby. It can also be
// exchanged for another database under the same URI. The cluster has moved on by then, so a dispatcher that simply continued
// would leave a hole while it reported no error.
//
// The sink's resume position goes back in time together with its rows, so it always shows what the sink has:
//
//  1. A write fails unless the sink has all of the writer's earlier writes. A dispatcher that has nothing to write probes the
//     sink instead.
//  2. After a failure the dispatcher claims again, and states the highest position that it has reached. A sink that has less
//     returns its own position.
//  3. The dispatcher reopens the source there, and writes the lost rows again. It reports a stall until it has caught up.
//
// A dispatcher cannot replay a schema change on its own, because the barrier at which the other dispatchers waited has ended.
// If the sink has lost one, or the source no longer has the lost rows, the changefeed fails.

// Reasons of a dispatcher whose sink lacks what it has written. If a replay is impossible, the reason is [ReasonSinkDiverged].
const (
	ReasonSinkWentBack = "SINK_WENT_BACK" // the sink has lost commits, and the dispatcher is writing them again
	ReasonSinkReplaced = "SINK_REPLACED"  // the sink is not the one that the changefeed's run has been writing to
)

// Acknowledged is the part of the source's log that has been written for a span: the positions after Origin up to Position.
// If both are equal, nothing has been written, and the span starts there.
type Acknowledged struct{ Origin, Position fsm.Position }

// Resumed is the result of a claim.
type Resumed struct {
	// Position is the sink's resume position.
	Position fsm.Position
	// Lost is set if the sink lacks earlier writes. These can be pages of a copy, which do not change the position.
	Lost bool
	// Identified is set if the sink has the run's identity.
	Identified bool
}

// SinkLostCommits returns the [ReasonSinkDiverged] error for a sink that has gone back too far for a replay.
func SinkLostCommits(changefeed, cause string) *StopError {
	return &StopError{
		Reason:   ReasonSinkDiverged,
		Text:     fmt.Sprintf("the sink has lost commits, as after a failover or a restore, and %s", cause),
		NextStep: refillRemedy(changefeed),
	}
}

// SinkReplaced returns a [ReasonSinkReplaced] error with its remedy.
func SinkReplaced(changefeed string) *StopError {
	return &StopError{
		Reason: ReasonSinkReplaced,
		Text: "the sink lacks the changefeed's record in weir_fence, so it has been emptied or is another database, " +
			"such as a SQLite file on another host",
		NextStep: fmt.Sprintf("give every agent the same, original sink, or %s", refillRemedy(changefeed)),
	}
}

func refillRemedy(changefeed string) string {
	return "copy the tables again: run weir changefeed remove " + shellword.Quote(changefeed) +
		", and create it again with --existing-rows replace (with wal2json, drop its tables at the sink instead)"
}

// probeEvery is how often a dispatcher that has nothing to write checks its sink.
const probeEvery = 3 * time.Second

// lossWatch tells a claim what the sink must have, and knows whether the worker is replaying. Without a [ReplicaWriter] it only compares
// the results of claims.
type lossWatch struct {
	*assignment
	sink  *sinkConn
	batch *batcher

	timer      clock.Timer
	wrote      bool // since the timer last fired
	identified bool
	// reached is the highest position that the worker has had before a claim. A lower position means that it is replaying.
	reached fsm.Position
}

// due returns the channel on which the next probe becomes due, or nil.
func (l *lossWatch) due() <-chan time.Time {
	if l.timer == nil {
		return nil
	}
	return l.timer.C()
}

func (l *lossWatch) replaying() bool { return l.Position().Less(l.reached) }

// trustIfReplayed stops reporting the sink as incomplete once it has all that it had lost.
func (l *lossWatch) trustIfReplayed() {
	if !l.replaying() {
		l.activity.trust(l.node.elapsed())
	}
}

// claim makes the sink call of a claim.
func (l *lossWatch) claim(ctx context.Context, token Token, allow func() error) (Resumed, error) {
	work := l.work
	if l.sink.replica == nil {
		resume, err := l.sink.writer.Claim(ctx, token, work.Start, allow)
		// Without Resume, a loss shows only if a later claim of this worker returns less than the sink had confirmed. A
		// position below the worker's is not enough, because the sink learns of a passed barrier only with the next write.
		lost := l.batch.prefetch != nil && resume.Less(l.Position()) && resume.Less(l.batch.sinkPos)
		return Resumed{Position: resume, Lost: lost}, err
	}
	l.reached = l.reached.Max(l.Position())
	want := Acknowledged{Origin: work.Start, Position: l.reached}
	if work.Written {
		want.Origin = work.Origin
	}
	return l.sink.replica.Resume(ctx, token, want, allow)
}
