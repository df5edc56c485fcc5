package dispatcher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func TestASyncPointInsideATransactionIsNotRecorded(t *testing.T) {
	for first, records := range map[uint64]int{19: 0, 20: 0, 21: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(Transaction{Position: rowsAt(22), FirstTS: first})
			r := newRig(t, w, nil)
			r.leader.reply = always(fsm.ReportCounted)
			o := triggerOrder(2, 51)
			o.Work.SyncPointEvery = 20
			r.leader.order(o)
			pass(time.Second)
			r.leader.orderBarriers(writeOrder(syncAt(20), 1, pairOf(2, 51)))
			pass(time.Second)
			require.Len(t, w.events(), records, "first part at %d", first)
			require.Equal(t, rowsAt(22), r.waitState(2).Position, "the barrier is passed either way")
			require.NoError(t, r.stop())
		})
	}
}

type notingSource struct {
	trackingSource
	noted *[]uint64
}

func (s notingSource) NoteReadUpTo(_ context.Context, _ SourceSpec, ts uint64) error {
	*s.noted = append(*s.noted, ts)
	return nil
}

func TestTheSourceLearnsOfAPlainSinksLaterRowsOnceForEachSyncPoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookup := func(ts, readUpTo uint64) Transaction {
			changed := tx(ts, 1)
			changed.Changes[0].ReadUpTo, changed.Copy = readUpTo, &CopyProgress{} // which ends the batch
			return changed
		}
		w := newWorld(Transaction{Position: rowsAt(1), Copy: &CopyProgress{Done: true, ReadUpTo: 150}}, lookup(2, 200), lookup(3, 201))
		var noted []uint64
		r := newRig(t, w, func(c *Config) {
			c.Sources = func(string) (Source, error) { return notingSource{trackingSource{fakeSource{w}}, &noted}, nil }
		})
		o := startOrder(2, 51)
		o.Work.SyncPointEvery = 100
		r.leader.order(o)
		pass(time.Second)
		require.NoError(t, r.stop())
		require.Equal(t, []uint64{101, 201}, noted)
	})
}

// trackingSource, trackingSink and trackingWriter make the fake world track copies.
type (
	trackingSource struct{ fakeSource }
	trackingSink   struct {
		fakeSink
		opened chan SinkSpec
	}
	trackingWriter struct{ SpanWriter }
)

func (trackingSource) TracksCopies(context.Context, SourceSpec) (bool, error) { return true, nil }

func (trackingSource) RequestSwap(context.Context, SourceSpec, []TableName) error { return nil }
func (trackingSource) Timeline(context.Context, SourceSpec) (Timeline, error)     { return nil, nil }

func (trackingSource) NoteReadUpTo(context.Context, SourceSpec, uint64) error { return nil }

func (trackingSource) UnlessReadPast(ctx context.Context, _ SourceSpec, _ string, _ uint64, write func(context.Context)) error {
	write(ctx)
	return nil
}

func (s trackingSink) Open(ctx context.Context, spec SinkSpec) (SpanWriter, error) {
	s.opened <- spec
	w, err := s.fakeSink.Open(ctx, spec)
	return trackingWriter{w}, err
}

func (trackingWriter) Gaps(context.Context) ([]Gap, error)                    { return nil, nil }
func (trackingWriter) KeepTimeline(Timeline)                                  {}
func (trackingWriter) StageCopies()                                           {}
func (trackingWriter) CanSplit() bool                                         { return true }
func (trackingWriter) Probe(context.Context) (bool, error)                    { return true, nil }
func (trackingWriter) ReadyToSwap(context.Context) ([]TableName, error)       { return nil, nil }
func (trackingWriter) History(context.Context, fsm.Position) (History, error) { return History{}, nil }

func (trackingWriter) ExplainHold() (reason string, parts session.Explanation, age time.Duration) {
	return "", parts, 0
}

func (w trackingWriter) Resume(ctx context.Context, token Token, want Acknowledged, allow func() error) (Resumed, error) {
	at, err := w.Claim(ctx, token, want.Position, allow)
	return Resumed{Position: at, Identified: true}, err
}

type splitRefuser struct{ SpanWriter }

func (splitRefuser) CanSplit() bool { return false }

func TestAPartOfAReplicaWriterIsRejected(t *testing.T) {
	_, err := asReplica(splitRefuser{}, false)
	require.ErrorContains(t, err, "only a part of dispatcher.ReplicaWriter")
	_, err = asReplica(struct{ SpanWriter }{}, true)
	require.ErrorContains(t, err, "clear SinkProperties.TracksCopies")
}

// The sink needs both to leave out a sync point at which a table is inconsistent.
func TestASinkThatTracksCopiesLearnsOfSyncPointsAndTheirTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(22, 0))
		w.props.TracksCopies = true
		sink := trackingSink{fakeSink{w}, make(chan SinkSpec, 1)}
		r := newRig(t, w, func(c *Config) {
			c.Sources = func(string) (Source, error) { return trackingSource{fakeSource{w}}, nil }
			c.Sinks = func(string) (Sink, error) { return sink, nil }
		})
		r.leader.reply = always(fsm.ReportCounted)
		o := triggerOrder(2, 51)
		o.Work.SyncPointEvery = 20
		r.leader.order(o)
		pass(time.Second)
		r.leader.orderBarriers(writeOrder(syncAt(20), 1, pairOf(2, 51)))
		pass(time.Second)
		require.True(t, (<-sink.opened).SyncPoints)
		require.Equal(t, []TableName{{"public", "t"}}, w.events()[0].event.Tables)
		require.NoError(t, r.stop())
	})
}
