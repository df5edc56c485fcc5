package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// waitForLock is a sink call that has begun and waits until it is cancelled.
func waitForLock(ctx context.Context, allow func() error) error {
	if err := allow(); err != nil {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func failAfterBeginning(err error) func(context.Context, func() error) error {
	return func(_ context.Context, allow func() error) error { return errors.Join(allow(), err) }
}

// Without a report, the state machine grants the permission again. "Unknown" would need an administrator.
func TestAnInterruptedBarrierIsLeftToTheSuccessorIfTheSinkCanResumeIt(t *testing.T) {
	for name, c := range map[string]struct {
		resumes bool
		write   func(context.Context, func() error) error
		want    []string
	}{
		"stopped":                   {true, waitForLock, nil},
		"sink is down":              {true, failAfterBeginning(errors.New("connection lost")), nil},
		"sink cannot tell":          {true, failAfterBeginning(fmt.Errorf("rename: %w", ErrBarrierUndecided)), []string{"unknown"}},
		"stopped, with other sinks": {false, waitForLock, []string{"unknown"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(alter(30))
				w.props.ResumesBarriers = c.resumes
				w.hook(stageEvent, c.write)
				r := holder(t, w)
				pass(5 * time.Second)
				r.leader.order(stopOrder(2, 51))
				pass(3 * time.Second)
				require.NotZero(t, w.count(stageEvent))
				require.ElementsMatch(t, c.want, steps(r.leader.takeBarrierReports()))
				require.Equal(t, []fsm.ReportKind{fsm.ReportRunning, fsm.ReportStopped}, r.leader.kinds(2, 51))
				require.NoError(t, r.stop())
			})
		})
	}
}

// stallReason returns what the node has last reported of its only dispatcher.
func (l *fakeLeader) stallReason() (reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.heartbeats {
		for _, p := range l.heartbeats[i].Progress {
			reason = p.StallReason
		}
	}
	return reason
}

func TestASchemaChangeThatWaitsAtTheSinkIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(alter(30))
		unlocked := make(chan struct{})
		w.hook(stageEvent, func(context.Context, func() error) error {
			<-unlocked
			return nil
		})
		r := holder(t, w)
		pass(8 * time.Second)
		require.Empty(t, r.leader.stallReason())
		pass(4 * time.Second)
		require.Equal(t, session.ReasonBarrierStalled, r.leader.stallReason())
		close(unlocked)
		pass(2 * time.Second)
		require.Empty(t, r.leader.stallReason())
		require.NoError(t, r.stop())
	})
}

func TestASlowWriteIsToldFromAStalledOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1))
		w.hook(stageWrite, func(ctx context.Context, allow func() error) error {
			for range 10 {
				if err := allow(); err != nil {
					return err
				}
				time.Sleep(time.Second)
			}
			return waitForLock(ctx, allow)
		})
		r := newRig(t, w, nil)
		r.leader.order(startOrder(7, 50))
		pass(9 * time.Second)
		require.Empty(t, r.leader.stallReason())
		pass(9 * time.Second)
		require.Equal(t, ReasonSinkStalled, r.leader.stallReason())
		require.NoError(t, r.stop())
	})
}
