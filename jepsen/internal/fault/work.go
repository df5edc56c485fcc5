package fault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// workKinds returns the faults that disrupt work through Weir's API.
func workKinds() []*Kind {
	kinds := []*Kind{
		{Name: "drain", Does: "drains an agent", How: "StartDrain; ClearDrain", Aim: agent, Begin: drain},
		{Name: "pause-feed", Does: "pauses a changefeed", How: "PauseChangefeed; ResumeChangefeed", Aim: agent, Begin: pauseFeed},
		{
			Name: "mass-moves", Does: "moves all dispatchers to each agent in turn", How: "a Move for each of them, every second", Aim: agent,
			Begin: massMoves,
		},
		{
			Name: "reshape", Does: "splits and merges dispatchers repeatedly", How: "a Split or a Merge every 50 ms; splits are not undone",
			Aim: agent, Begin: reshape,
		},
	}
	for _, k := range kinds {
		k.Family, k.Least, k.Most = Work, time.Second, 5*time.Second
	}
	return kinds
}

// withTimeout bounds a request, which may get no response during other faults.
func withTimeout[T any](ctx context.Context, do func(ctx context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return do(ctx)
}

// ErrUnavailable reports that the cluster did not respond or recover in time.
var ErrUnavailable = errors.New("the cluster is unavailable")

// retryUntilApplied retries a request that heals a fault. A rejection with the reason alreadyHealed counts as success: it means
// that an earlier attempt, or the healing of another fault, has been applied.
func retryUntilApplied(ctx context.Context, what, alreadyHealed string, do func(ctx context.Context) error) error {
	const timeout = 60 * time.Second
	for end := time.Now().Add(timeout); ; sleep.For(ctx, 200*time.Millisecond) {
		_, err := withTimeout(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
		if err == nil || client.Reason(err) == alreadyHealed {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s, for %v: %w: %w", what, timeout, ErrUnavailable, err)
		}
	}
}

func drain(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	target := targets[0].Name
	heal := func(ctx context.Context) error {
		return retryUntilApplied(ctx, "clear the drain of "+target, "NODE_NOT_DRAINING", func(ctx context.Context) error {
			_, err := env.Admin.ClearDrain(ctx, target)
			return err
		})
	}
	_, err := withTimeout(ctx, func(ctx context.Context) (any, error) { return env.Admin.StartDrain(ctx, target) })
	if err != nil { // the request may still have been applied
		return Injection{Mend: heal}, errors.Join(errIneligible, err)
	}
	return Injection{Detail: target + " is drained", Mend: heal}, nil
}

func pauseFeed(ctx context.Context, env *Environment, _ []*cluster.Process, r *rand.Rand) (Injection, error) {
	feeds, err := withTimeout(ctx, func(ctx context.Context) ([]*weirv1.Changefeed, error) { return env.Admin.Changefeeds(ctx, nil) })
	if err != nil || len(feeds) == 0 {
		return Injection{}, errors.Join(errIneligible, err)
	}
	name := feeds[r.IntN(len(feeds))].GetName()
	heal := func(ctx context.Context) error {
		return retryUntilApplied(ctx, "resume changefeed "+name, "CHANGEFEED_NOT_PAUSED", func(ctx context.Context) error {
			_, err := env.Admin.ResumeChangefeed(ctx, name)
			return err
		})
	}
	if _, err := withTimeout(ctx, func(ctx context.Context) (any, error) { return env.Admin.PauseChangefeed(ctx, name) }); err != nil {
		return Injection{Mend: heal}, errors.Join(errIneligible, err)
	}
	return Injection{Detail: "changefeed " + name + " is paused", Mend: heal}, nil
}

// dispatchers lists all dispatchers except triggers.
func (env *Environment) dispatchers(ctx context.Context) []*weirv1.Dispatcher {
	list, _ := withTimeout(ctx, func(ctx context.Context) (list []*weirv1.Dispatcher, err error) {
		for d, err := range env.Admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500}) {
			if err != nil {
				return list, err
			}
			if !d.GetTrigger() {
				list = append(list, d)
			}
		}
		return list, nil
	})
	return list
}

func nothing(context.Context) error { return nil }

// repeated sends requests periodically until the fault is healed. Rejections are expected.
func repeated(detail string, every time.Duration, send func(ctx context.Context)) Injection {
	return during(detail, func(ctx context.Context) error {
		sleep.Repeat(ctx, every, func() { send(ctx) })
		return nil
	}, nothing)
}

func massMoves(_ context.Context, env *Environment, _ []*cluster.Process, r *rand.Rand) (Injection, error) {
	agents := env.agents()
	at := r.IntN(len(agents))
	return repeated("every dispatcher moves from agent to agent", time.Second, func(ctx context.Context) {
		at++
		for _, d := range env.dispatchers(ctx) {
			_, _ = withTimeout(ctx, func(ctx context.Context) (any, error) {
				return env.Admin.AdmitOperator(ctx, &weirv1.OperatorSpec{
					Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: d.GetId(), FromAny: true, To: agents[at%len(agents)],
				})
			})
		}
	}), nil
}

// reshape repeatedly splits a dispatcher, or merges two adjacent ones if their table has many spans.
func reshape(_ context.Context, env *Environment, _ []*cluster.Process, r *rand.Rand) (Injection, error) {
	const many = 4
	return repeated("dispatchers are split and merged", 50*time.Millisecond, func(ctx context.Context) {
		all := env.dispatchers(ctx)
		if len(all) == 0 {
			return
		}
		d := all[r.IntN(len(all))]
		pieces := slices.DeleteFunc(all, func(o *weirv1.Dispatcher) bool {
			return o.GetChangefeed() != d.GetChangefeed() || o.GetSchema() != d.GetSchema() || o.GetTable() != d.GetTable()
		})
		slices.SortFunc(pieces, func(a, b *weirv1.Dispatcher) int {
			return bytes.Compare(a.GetSpan().GetStart(), b.GetSpan().GetStart())
		})
		spec := &weirv1.OperatorSpec{
			Kind: weirv1.OperatorKind_OPERATOR_KIND_SPLIT, Dispatcher: d.GetId(), SplitKeys: [][]byte{changelog.IntegerKey(int64(1 + r.IntN(1000)))},
		}
		if at := r.IntN(len(pieces)); at > 0 && len(pieces) >= many {
			spec = &weirv1.OperatorSpec{
				Kind: weirv1.OperatorKind_OPERATOR_KIND_MERGE, Sources: []uint64{pieces[at-1].GetId(), pieces[at].GetId()},
			}
		}
		_, _ = withTimeout(ctx, func(ctx context.Context) (any, error) { return env.Admin.AdmitOperator(ctx, spec) })
	}), nil
}
