package shardsql

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// Transactions that filled a limited pool could wait for each other for ever: a function may need a second connection, or a row that a
// former owner has locked, whose session only a claim can end. Long ones would also starve the confirmations of failsafe mode.
//
// Transactions therefore leave an eighth of the pool free, and queue for the rest in the order of their arrival. Claims, confirmations,
// nested transactions and the application's own statements do not queue here.

const (
	headroomDivisor = 8
	// wholeShare is the weight of all transactions together. The pool's limit can change at any time, so each takes a fraction of it.
	wholeShare = 1 << 40
)

// takeShare waits until a transaction may use a connection. The share lasts until release. caller is the context of the call.
func (l *link) takeShare(waiting, caller context.Context) error {
	size := l.db.Stats().MaxOpenConnections
	if size < headroomDivisor { // the pool has no limit, or too few connections to spare one
		return nil
	}
	weight := wholeShare / int64(size-size/headroomDivisor)
	if l.shares.TryAcquire(weight) {
		l.share = weight
		return nil
	}
	if nested := caller.Value(sqlfence.AborterKey{}) != nil; nested {
		return nil
	}
	l.release() // a claim has left its connection
	if err := l.shares.Acquire(waiting, weight); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	l.share = weight
	return nil
}
