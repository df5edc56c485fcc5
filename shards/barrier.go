package shards

import (
	"context"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Barrier is a point at which all shards of a group have stopped, or for a checkpoint, which each has passed. See Config.OnBarrier and
// Config.OnCheckpoint.
type Barrier struct {
	// Name is the one with which a client or a shard has opened the barrier.
	Name string
	// Arrivals has an element for each shard. It is the same in every attempt of the action, even if shards have moved or split since.
	Arrivals []Arrival
	// Token fences the action in any store: write only if the store has no higher token. Each shard that takes the action over gets a
	// higher one, as does each later barrier, also after a restore of the cluster. When the same shard calls the action again after an
	// error, Token is unchanged, so the store must accept an equal one. It does not fit a float64, and is 0 below feature level 9.
	Token uint64
	// Sequence is the barrier's number in its group, and is the same in every attempt. It can have gaps. It goes back when
	// the cluster is restored or the group is created again, so only Token can fence.
	Sequence uint64
	// Watermark is the group's watermark when the action first began. Every shard had reached it. For a checkpoint it
	// is that at the opening, so the values cover it. It is 0 below feature level 9.
	Watermark int64
}

// Arrival is the value with which a shard has arrived at a barrier.
type Arrival struct {
	// Shard and Count are the shard's name and count.
	Shard string
	Count int
	Value string
}

// ErrBarrierCanceled matches the error of [Shard.Arrive] for a barrier that has ended without completing. The shard may write again. If
// it has found the barrier in its stream, it must not continue past it. A requested barrier also returns it while another shard is late,
// and [Shard.Barriers] then delivers the name again.
var ErrBarrierCanceled = worker.ErrBarrierCanceled

// Barriers returns a channel that receives the name of a barrier that a client has requested. Call [Shard.Arrive] with it at the next
// clean point. If the barrier is already open when the handler starts, the channel has its name from the start.
//
// The polls of package shardsql arrive by themselves, so a handler that uses those needs neither method.
func (s *Shard) Barriers() <-chan string { return s.state().Barriers() }

// Arrive reports that the shard has reached a barrier, and waits until all other shards have, and the group's action has succeeded.
// At a checkpoint, it returns nil as soon as it has the value, and the shard continues.
//
// Arrive first waits for the shard's open transactions of package shardsql, and holds later ones back. It therefore fails with the context
// of such a transaction. The handler must stop any other writes itself. Arrive then calls value, which may only read, and may be nil. Its
// result is for the action and for clients, such as the shard's offset. That has at most 4 KiB of UTF-8, and must not be a secret.
//
// If the barrier is not open, Arrive opens it, and each other shard has to find it in its own stream. Commit an offset beyond such a
// barrier only after Arrive has returned nil, so that a successor finds it too. Arrive returns at once for a barrier that has completed;
// see Config.BarrierCommitted.
//
// If ctx ends during the wait, the shard gives up its ownership, because the action may be relying on its value.
func (s *Shard) Arrive(ctx context.Context, name string, value func(context.Context) (string, error)) error {
	return s.state().Arrive(ctx, name, value)
}

// Advance reports that the shard has reached a number, such as the time of its newest committed event. The group's watermark is the lowest
// of these. A number that is not above the handler's earlier ones, or not above 0, has no effect.
//
// Inside a transaction of package shardsql, the number takes effect at the commit, and not at all after a rollback. That applies to each
// transaction of the shard whose function is running at that moment, also in another goroutine.
//
// Each new handler holds the watermark until it has reported a higher number, so call Advance at the start too, and while there is no work.
func (s *Shard) Advance(number int64) { s.state().Advance(number) }

// action is the type of Config.OnBarrier and Config.OnCheckpoint.
type action = func(context.Context, *Shard, Barrier) error

func (c Config) usesCheckpoints() bool { return c.OnCheckpoint != nil || c.CheckpointEvery != 0 }

func (c Config) supportWith(act action) fsm.BarrierSupport {
	switch {
	case c.NoBarriers:
		return 0
	case act != nil:
		return fsm.BarriersAct
	default:
		return fsm.BarriersArrive
	}
}

// useBarriers passes the application's functions to the worker.
func (c Config) useBarriers(w *worker.Worker) {
	if c.ArrivalValue != nil {
		w.ArrivalValue = func(ctx context.Context, s *worker.Shard) (string, error) { return c.ArrivalValue(ctx, (*Shard)(s)) }
	}
	if c.BarrierCommitted != nil {
		w.BarrierCommitted = func(ctx context.Context, s *worker.Shard, name string) (bool, error) {
			return c.BarrierCommitted(ctx, (*Shard)(s), name)
		}
	}
	w.OnBarrier, w.OnCheckpoint = forWorker(c.OnBarrier), forWorker(c.OnCheckpoint)
}

func forWorker(act action) func(context.Context, *worker.Shard, *worker.Action) error {
	if act == nil {
		return nil
	}
	return func(ctx context.Context, s *worker.Shard, action *worker.Action) error {
		b := Barrier{
			Name: action.Name, Arrivals: make([]Arrival, len(action.Arrivals)),
			Token: action.Token, Sequence: action.Sequence, Watermark: int64(action.Watermark),
		}
		for i, a := range action.Arrivals {
			b.Arrivals[i] = Arrival{Shard: a.Shard, Count: int(a.Count), Value: a.Value}
		}
		return act(ctx, (*Shard)(s), b)
	}
}
