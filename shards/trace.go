package shards

import (
	"context"

	"github.com/weir-project/weir/shards/internal/worker"
)

// Tracer is called before each transaction of package shardsql; see Config.Trace. The transaction's function gets the values of the returned
// context, which must derive from ctx. end is called once, after the commit or the last failed attempt, so a span includes the retries.
type Tracer func(ctx context.Context, s *Shard, t Transaction) (_ context.Context, end func(Outcome))

// Transaction says which call has begun a transaction.
type Transaction struct {
	// Kind is "do", "poll", "consume", "every" or "once". The steps of shardsql.Deliver are "take", "send" and "mark", although a
	// send is no transaction.
	Kind string
	// Name is that of the cursor, the schedule or the barrier, and otherwise empty.
	Name string
}

// Outcome says how a transaction has ended.
type Outcome struct {
	// Err is nil if the transaction has committed.
	Err error
	// Items is the number of items, events or periods that it has committed. It is 0 for "do" and "once", which count none.
	Items int
	// Idle means that a poll has committed without finding work.
	Idle bool
}

func (t Tracer) forWorker() worker.Tracer {
	if t == nil {
		return nil
	}
	return func(ctx context.Context, s *worker.Shard, kind, name string) (context.Context, func(worker.Outcome)) {
		ctx, end := t(ctx, (*Shard)(s), Transaction{Kind: kind, Name: name})
		return ctx, func(o worker.Outcome) { end(Outcome(o)) }
	}
}
