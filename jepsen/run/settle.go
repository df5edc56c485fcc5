package run

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/caller"
	"github.com/weir-project/weir/jepsen/changelog"
	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/workload"
)

// settleTimeout is the time allowed for convergence after the last fault.
const settleTimeout = 90 * time.Second

// settle closes the history, resends every request and waits for the cluster to converge.
func (k *kills) settle(ctx context.Context) ([]*history.Operation, error) {
	for _, f := range k.feeds {
		if err := f.log.Touch(); err != nil {
			return nil, err
		}
		if err := f.log.Close(); err != nil {
			return nil, err
		}
	}
	ops, err := k.recorder.Close()
	if err != nil {
		return nil, err
	}
	healed := time.Now()
	if err := k.awaitServing(ctx, 30*time.Second); err != nil {
		k.summary.violate("30 s after the faults: %v", err)
	}
	again, err := resendAll(ctx, k.harness, ops)
	if err != nil {
		return nil, err
	}
	k.summary.add(checker.Replays(ops, again))
	if err := k.renew(ctx); err != nil {
		return nil, err
	}
	if err := k.observer.awaitCaughtUp(ctx, k.feeds, settleTimeout); err != nil {
		k.summary.violate("%v", err)
		return ops, nil
	}
	k.arrived = true
	k.summary.note("everything ran and had arrived %.1f s after the faults", time.Since(healed).Seconds())
	return ops, nil
}

// renew re-adds tables that have no dispatcher. Resending can apply a removal that was not applied during the run.
func (k *kills) renew(ctx context.Context) error {
	list, err := k.observer.dispatchers(ctx)
	if err != nil {
		return err
	}
	there := map[string]bool{}
	for _, d := range list {
		if d.GetTrigger() {
			continue
		}
		there[d.GetChangefeed()+"."+d.GetTable()] = true
	}
	for _, f := range k.feeds {
		for _, t := range f.tables {
			if there[f.name+"."+t.Name] {
				continue
			}
			// The table may still exist without a dispatcher. If it does not, the rejection is harmless.
			_, _ = k.admin.DropTables(ctx, &weirv1.DropTablesRequest{Changefeed: f.name, Tables: []*weirv1.TableRef{{Schema: "public", Name: t.Name}}})
			_, err := k.admin.AddTables(ctx, &weirv1.AddTablesRequest{Changefeed: f.name, Tables: []*weirv1.TableSpec{{Schema: "public", Name: t.Name}}})
			if err != nil {
				return fmt.Errorf("add table %s again: %w", t.Name, err)
			}
		}
	}
	return nil
}

// resendAll resends every request under its original id and returns the responses.
func resendAll(ctx context.Context, b *harness, ops []*history.Operation) (map[string]history.Answer, error) {
	const workers = 8
	first := map[string]*history.Operation{}
	var order []string
	for _, op := range ops {
		if _, seen := first[op.Request]; !seen {
			first[op.Request] = op
			order = append(order, op.Request)
		}
	}
	var mu sync.Mutex
	answers := make(map[string]history.Answer, len(order))
	var wait sync.WaitGroup
	for w := range workers {
		links, err := b.dial()
		if err != nil {
			return nil, err
		}
		c := &caller.Caller{Name: "again", Links: links, Pinned: -1, Try: 2 * time.Second}
		wait.Go(func() {
			for i := w; i < len(order) && ctx.Err() == nil; i += workers {
				op := first[order[i]]
				a := verdict(ctx, c, (i+w)%links.Count(), op)
				mu.Lock()
				answers[op.Request] = a
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	return answers, nil
}

// verdict retries a request for a few seconds. An attempt with an unknown outcome sets MayLinger, because a later attempt
// may replay its verdict.
func verdict(ctx context.Context, c *caller.Caller, at int, op *history.Operation) history.Answer {
	r := caller.Request{ID: op.Request, TimeMS: op.RequestTimeMS}
	var a history.Answer
	for range 50 {
		if a = c.Once(ctx, at, r, &op.Spec); a.Outcome.Acknowledged() || ctx.Err() != nil {
			return a
		}
		op.MayLinger = op.MayLinger || a.Outcome == history.Unknown
		at = (at + 1) % c.Links.Count()
		time.Sleep(100 * time.Millisecond)
	}
	return a
}

// check stops the cluster and runs the checkers.
func (k *kills) check(ctx context.Context, ops []*history.Operation) error {
	if err := k.observer.last(ctx); err != nil {
		k.summary.violate("after the faults: %v", err)
	}
	k.stop()
	if err := k.observer.save(); err != nil {
		return err
	}
	k.summary.add(
		checker.RealTime(ops), checker.UniqueEffects(ops), checker.OneOperator(ops, k.observer.listed()),
		checker.Hashes(k.observer.samples()),
	)
	agents, err := k.ledgers()
	if err != nil {
		return err
	}
	k.summary.add(checker.Gates(agents, k.lives()), checker.Starts(agents, nil, nil))
	for _, f := range k.feeds {
		if err := k.checkSink(ctx, f, agents); err != nil {
			return err
		}
	}
	return nil
}

func (k *kills) checkSink(ctx context.Context, f *feed, agents *evidence.Agents) (err error) {
	sink, err := evidence.OpenSink(k.path(f.sinkFile()))
	if err != nil {
		return err
	}
	defer func() {
		if cerr := sink.Close(); err == nil {
			err = cerr
		}
	}()
	entries, err := sink.Entries(ctx)
	if err != nil {
		return err
	}
	k.summary.add(checker.SinkOrder(f.name, entries))
	if !k.arrived { // already a violation, which explains any missing rows
		return nil
	}
	var gaps map[string][]changelog.Gap
	if f.group == workload.Churn {
		gaps = checker.Gaps(entries, agents)
	}
	want, err := changelog.ReplayWithout(k.path(f.logFile()), gaps)
	if err != nil {
		return err
	}
	if f.every > 0 {
		events := checker.Events(f.name, entries, agents.Steps, f.every, changelog.Start, f.log.Position())
		k.summary.add(events)
		k.summary.count("events of the busy log that were written", float64(events.Figures["events written"]), k.plan.events)
	}
	k.summary.add(checker.Delivery(f.name, entries, want))
	for table, rows := range want.Tables {
		got, err := sink.Rows(ctx, table, want.Keys[table])
		if err != nil {
			return err
		}
		k.summary.add(checker.Contents(f.name, table, rows, got))
	}
	return nil
}
