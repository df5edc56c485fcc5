package dispatcher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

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

func (s trackingSink) Open(ctx context.Context, spec SinkSpec) (SpanWriter, error) {
	s.opened <- spec
	w, err := s.fakeSink.Open(ctx, spec)
	return trackingWriter{w}, err
}

func (trackingWriter) Gaps(context.Context) ([]Gap, error) { return nil, nil }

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
