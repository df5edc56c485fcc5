package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// slotCount is part of the format. MySQL has no shared named lock, so each parallel transaction needs one of its own, and a claim
// has to know all their names.
const slotCount = 16

// Slots spreads a shard's transactions over its named locks. Two that get the same slot merely run in turn.
type Slots struct {
	mu    sync.Mutex
	users [slotCount]int
}

// take prefers slot 0, which the claims of release 0.4.0 know too.
func (s *Slots) take() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := slices.Index(s.users[:], slices.Min(s.users[:]))
	s.users[slot]++
	return slot
}

func (s *Slots) put(slot int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users[slot]--
}

// parallelGuard is a mysqlGuard that shares the owner row, and so cannot write a nonce there. A savepoint shows instead whether the
// transaction has lasted. Unlike the nonce, it cannot tell a rollback from a commit.
type parallelGuard struct{ mysqlGuard }

func (g *parallelGuard) Hold(ctx context.Context, idle time.Duration) error {
	if err := g.enter(ctx, mysqlEnterParallel, idle); err != nil {
		return err
	}
	var found int64
	var readOnly bool // a shared lock succeeds there, unlike the write of the other guard
	err := g.tx.Tx.QueryRowContext(ctx, g.owner.expandOnce(mysqlHeld, 0, "")).Scan(&found, &readOnly)
	if readOnly {
		return errReadOnly
	}
	if err := held(found, err); err != nil {
		return err
	}
	return g.exec(ctx, mysqlSavepoint)
}

func (g *parallelGuard) Verify(ctx context.Context) error {
	const noSuchSavepoint = 1305
	err := g.exec(ctx, mysqlReleaseSavepoint)
	if err == nil {
		return nil
	}
	if number, _ := numberField(err, "Number"); number == noSuchSavepoint {
		return CommitUnknown(errors.New("the transaction has ended inside its function, which has ignored a deadlock or run DDL"))
	}
	return fmt.Errorf("verify the transaction before its commit, for which the function must have closed its rows: %w", err)
}

func (g *parallelGuard) Commit(ctx context.Context) error {
	defer g.owner.Slots.put(g.slot)
	return g.mysqlGuard.Commit(ctx)
}

func (g *parallelGuard) Rollback(ctx context.Context) error {
	defer g.owner.Slots.put(g.slot)
	return g.mysqlGuard.Rollback(ctx)
}
