//go:build full

package sqlite

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

// SQLite cannot abort another process's transaction. The successor's claim fails at the busy timeout or its deadline, and
// succeeds once a supervisor kills the owner. The owner's uncommitted writes are never visible.
func TestHazard_HeldTransactionBlocksTheSuccessorUntilItsProcessDies(t *testing.T) {
	path := dbPath(t)
	owner := at(path).Open(t, newSink(t, Config{}), sinktest.Target{})
	sinktest.Claim(t, owner, 1, 1, fsm.Position{})
	sinktest.Write(t, owner, 10, sinktest.Put(1, "a"))
	require.NoError(t, owner.Close())
	holder := at(path).StartChild(t, roleHold)
	require.Equal(t, "ready", holder.Next())
	require.NoError(t, holder.Cmd.Process.Signal(syscall.SIGSTOP))

	const busy = 300 * time.Millisecond
	successor := at(path).Open(t, newSink(t, Config{BusyTimeout: busy}), sinktest.Target{Session: "n2/1"})
	started := time.Now()
	_, err := successor.Claim(t.Context(), dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, sinktest.Always)
	rejection, ok := errors.AsType[*Error](err)
	require.True(t, ok, err)
	require.Equal(t, ReasonBusy, rejection.Reason)
	require.Contains(t, rejection.Error(), path)
	require.GreaterOrEqual(t, time.Since(started), busy, "it waited")

	patient := at(path).Open(t, newSink(t, Config{BusyTimeout: time.Minute}), sinktest.Target{Session: "n2/1"})
	ctx, cancel := context.WithTimeout(t.Context(), busy)
	defer cancel()
	_, err = patient.Claim(ctx, dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, sinktest.Always)
	require.ErrorIs(t, err, context.DeadlineExceeded)

	claimed := make(chan fsm.Position, 1)
	failed := make(chan error, 1)
	go func() {
		p, err := patient.Claim(context.Background(), dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, sinktest.Always)
		claimed <- p
		failed <- err
	}()
	select {
	case <-claimed:
		require.Fail(t, "the claim got past a held transaction")
	case <-time.After(busy):
	}
	holder.Kill()
	require.Equal(t, sinktest.At(10), <-claimed)
	require.NoError(t, <-failed)
	require.NoError(t, patient.Write(t.Context(),
		dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(11)}, sinktest.Always))
	require.Equal(t, []string{"1|a", "2|b"}, query(t, path, "SELECT id, v FROM t ORDER BY id"))
}

// Close does not wait for another process.
func TestCloseEndsACallThatWaitsForTheLock(t *testing.T) {
	path := dbPath(t)
	w := at(path).Open(t, newSink(t, Config{BusyTimeout: time.Minute}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	holder := at(path).StartChild(t, roleHold)
	require.Equal(t, "ready", holder.Next())
	result := make(chan error, 1)
	go func() {
		result <- w.Write(context.Background(),
			dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(2, "b")}, Resume: sinktest.At(2)}, sinktest.Always)
	}()
	select {
	case err := <-result:
		require.Fail(t, "the write did not wait", "%v", err)
	case <-time.After(100 * time.Millisecond):
	}
	require.NoError(t, w.Close())
	require.ErrorIs(t, <-result, context.Canceled)
	holder.Kill()
	require.Equal(t, []string{"1|a"}, query(t, path, "SELECT id, v FROM t"))
	require.ErrorIs(t, w.Write(t.Context(), dispatcher.Batch{}, sinktest.Always), ErrClosed)
	require.ErrorIs(t, w.Close(), ErrClosed)
}

// Three sinks write at full speed, as three processes would. None may starve, which happens for seconds with SQLite's own
// busy handler.
func TestBusyWritersShareTheFile(t *testing.T) {
	const enough, fair = 120, 12
	path := dbPath(t)
	var written [3]atomic.Int64
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(len(written))) // separate processes would not share a Go scheduler
	var over atomic.Bool
	var all sync.WaitGroup
	for i := range written {
		w := at(path).Open(t, newSink(t, Config{}), sinktest.Target{Span: sinktest.Between(1+i*1000, 1+(i+1)*1000)})
		sinktest.Claim(t, w, uint64(i+1), 1, fsm.Position{})
		all.Go(func() {
			for n := 1; !over.Load(); n++ {
				if err := w.Write(context.Background(), dispatcher.Batch{
					Changes: []dispatcher.Change{sinktest.Put(i*1000+n, "x")}, Resume: sinktest.At(uint64(n)),
				}, sinktest.Always); err != nil {
					t.Error(err)
					return
				}
				if written[i].Add(1) == enough {
					over.Store(true)
				}
			}
		})
	}
	all.Wait()
	for i := range written {
		require.GreaterOrEqual(t, written[i].Load(), int64(fair), "writer %d", i)
	}
}

func TestSink(t *testing.T) {
	sinktest.All(t, func(t testing.TB) *sinktest.Fixture {
		t.Helper()
		return at(dbPath(t))
	})
}
