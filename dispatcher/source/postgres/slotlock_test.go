//go:build full

package postgres

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

type leaseFunc Confirm

func (f leaseFunc) WaitOpen(ctx context.Context) (uint64, error) { return 1, f(ctx) }

// Each confirm function stands for a process that is confirmed and then paused while its successors work.
func TestPausedProcessCannotChangeASlot(t *testing.T) {
	s, name := newServer(t), SlotName("cluster", "feed")
	remove := func(ctx context.Context) error {
		require.NoError(t, RemoveSlot(ctx, s.uri, name, nil))
		return nil
	}

	_, err := CreateTrackedSlot(t.Context(), s.wal2jsonURI(), name, Setup{}, remove)
	require.Error(t, err)
	require.Empty(t, s.slots(), "a stale task created the slot after the cleanup")

	spec := s.spec("", fsm.Position{})
	for _, lease := range []leaseFunc{remove, func(context.Context) error { return errors.New("expired") }} {
		spec.Lease = lease
		_, err = s.source.Open(t.Context(), spec)
		require.Error(t, err)
		require.Empty(t, s.slots(), "a stale dispatcher created the slot after the cleanup")
	}

	require.Error(t, RemoveSlot(t.Context(), s.uri, name, func(context.Context) error {
		s.begin()
		return nil
	}))
	require.Equal(t, name, s.slots()[0].Name, "a stale cleanup dropped the next changefeed's slot")
}

func TestRemoveSlotEndsCopiesAndUnfinishedCreations(t *testing.T) {
	s, name := newServer(t), SlotName("cluster", "feed")
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r := s.open(s.spec("t", Anchor{Start: s.begin()}.WithoutRows()))
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	require.NoError(t, RemoveSlot(t.Context(), s.uri, name, nil))
	require.Empty(t, s.slots())

	tx, err := s.db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("INSERT INTO t VALUES (2)")
	require.NoError(t, err)
	created := make(chan error)
	go func() {
		_, err := CreateTrackedSlot(t.Context(), s.wal2jsonURI(), name, Setup{}, nil) // waits for the transaction
		created <- err
	}()
	require.Eventually(t, func() bool { return len(s.slots()) > 0 }, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, RemoveSlot(t.Context(), s.uri, name, nil))
	require.NoError(t, tx.Commit())
	require.Error(t, <-created)
	require.Empty(t, s.slots())
}

func TestAnAnchorIsNotUsedWhileItIsBeingCreated(t *testing.T) {
	s, name := newServer(t), SlotName("cluster", "feed")
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	tx, err := s.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.Exec("INSERT INTO t VALUES (1)")
	require.NoError(t, err)
	results := make(chan error, 3)
	create := func() {
		_, err := CreateTrackedSlot(t.Context(), s.wal2jsonURI(), name, Setup{}, nil)
		results <- err
	}
	go create() // waits for the transaction
	require.Eventually(t, func() bool { return len(s.slots()) > 0 }, 20*time.Second, 10*time.Millisecond)

	go create()
	go func() {
		r, err := s.source.Open(t.Context(), s.spec("t", fsm.Position{}))
		if err == nil {
			err = r.Close()
		}
		results <- err
	}()
	require.Never(t, func() bool { return len(results) > 0 }, time.Second, 10*time.Millisecond, "the anchor has no position yet")
	require.NoError(t, tx.Commit())
	for range cap(results) {
		require.NoError(t, <-results)
	}
}

func TestTableIsMissingUntilItIsCreated(t *testing.T) {
	s := newServer(t)
	start := Anchor{Start: s.begin()}.WithoutRows()
	missing := func(r *testReader) bool { return r.Reader.(dispatcher.MissingTableReporter).TableMissing() }
	r := s.open(s.spec("t", start))
	require.True(t, missing(r))
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r.until("event")
	require.False(t, missing(r))
	require.False(t, missing(s.open(s.spec("t", start))))
}
