package dispatcher

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/advice"
)

type explainedError struct{ error }

func (e explainedError) Unwrap() error { return e.error }

func (explainedError) Explain() (reason, text string) { return "OWN_CODE", "own text" }

func TestALockTimeoutIsRetriedInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(tx(10, 1))
		failWith := func(err error) {
			w.hook(stageWrite, func(context.Context, func() error) error { return fmt.Errorf("internals: %w", explainedError{err}) })
		}
		failWith(ErrSinkLocked)
		r := newRig(t, w, nil)
		r.leader.order(startOrder(7, 50))
		for range 30 {
			pass(2 * time.Second)
			require.Equal(t, "OWN_CODE", r.leader.stallReason())
		}
		require.Len(t, r.leader.kinds(7, 50), 1, "the placement is still running")

		failWith(context.DeadlineExceeded)
		pass(5 * time.Second)
		require.Equal(t, ranStopped, r.leader.kinds(7, 50))
		last := r.leader.reported(7, 50)[1]
		require.Equal(t, []string{"OWN_CODE", "own text"}, []string{last.Reason, last.Detail})
		require.NoError(t, r.stop())
	})
}

type fixedHold stallCause

func (h fixedHold) ExplainHold() (reason string, parts advice.Message, age time.Duration) {
	return h.reason, h.parts, h.age
}

func TestTheSinkExplainsALongCall(t *testing.T) {
	for held, want := range map[fixedHold]string{
		{}: ReasonSinkStalled,
		{"SINK_BUSY", advice.Sayf("session 7"), 4 * time.Second}: "SINK_BUSY",
		{ReasonSinkSlow, advice.Sayf("queued"), time.Minute}:     "",
	} {
		a := activity{sinkHold: held, quiet: stopwatch{running: true}}
		a.write(0, 0, nil)
		p := a.report(time.Minute)
		require.Equal(t, want, p.StallReason)
		require.Equal(t, time.Minute.Milliseconds(), p.LagMS)
	}
}

func TestAFailedPageStaysAStallWhileItIsReadAgain(t *testing.T) {
	var a activity
	a.startCopy(0)
	a.write(0, 0, []Transaction{{Changes: make([]Change, 1), Copied: true}})
	a.fail(1, "SINK_BUSY", advice.Sayf("session 7"))
	a.opened(2, nil)
	a.done(3)
	require.Equal(t, "SINK_BUSY", a.report(4).StallReason)
	a.accepted()
	a.done(5)
	require.Empty(t, a.report(6).StallReason)
}

func TestLagIsTheAgeOfTheOldestUnwrittenCommit(t *testing.T) {
	var a activity
	a.write(0, 100_000, []Transaction{{CommitTimeMS: 70_000}, {CommitTimeMS: 99_000}})
	require.Equal(t, int64(32_000), a.report(2*time.Second).LagMS)
	a.done(2 * time.Second)
	require.Equal(t, int64(3000), a.report(2*time.Second).LagMS)
}

// The end of a copy sends a heartbeat at once. Health keeps its earlier result for a new dispatcher that has reported no age.
func TestAStateThatHasJustBegunHasAnAge(t *testing.T) {
	var a activity
	require.Zero(t, a.report(time.Second).StateAgeMS, "the source is not open")
	a.startCopy(time.Second)
	a.opened(time.Second, nil)
	require.Positive(t, a.report(time.Second).StateAgeMS)
	a.finishCopy(2 * time.Second)
	require.Positive(t, a.report(2*time.Second).StateAgeMS)
	require.EqualValues(t, 1000, a.report(3*time.Second).StateAgeMS)
}
