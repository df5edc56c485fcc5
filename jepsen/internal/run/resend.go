package run

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/checker"
)

// checkDurable closes the history, resends every request and checks that no verdict has changed.
func (h *harness) checkDurable(ctx context.Context) ([]*history.Operation, error) {
	ops, err := h.recorder.Close()
	if err != nil {
		return nil, err
	}
	if err := h.awaitServing(ctx, 30*time.Second); err != nil {
		h.summary.violate("after the faults: %v", err)
	}
	return ops, h.checkReplays(ctx, ops)
}

// resendSample bounds the requests that checkDurableSample sends again. A long run has hundreds of thousands.
const resendSample = 2000

// checkDurableSample is checkDurable for a workload whose log is compared with its history. It resends only requests that have a verdict,
// because any other could take effect now, without the history knowing. The sample is spread evenly over the run.
func (h *harness) checkDurableSample(ctx context.Context) error {
	ops, err := h.recorder.Close()
	if err != nil {
		return err
	}
	decided := slices.DeleteFunc(slices.Clone(ops), func(op *history.Operation) bool {
		return op.Spec.Kind.Reads() || !op.Answer.Outcome.Acknowledged()
	})
	var sample []*history.Operation
	for i := 0; i < len(decided); i += len(decided)/resendSample + 1 {
		sample = append(sample, decided[i])
	}
	return h.checkReplays(ctx, sample)
}

// checkReplays resends every request under its original id, and compares the responses with the history.
func (h *harness) checkReplays(ctx context.Context, ops []*history.Operation) error {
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
	responses := make(map[string]history.Response, len(order))
	var wait sync.WaitGroup
	for w := range workers {
		links, err := h.dial()
		if err != nil {
			return err
		}
		c := &caller.Caller{Name: "again", Links: links, Pinned: -1, Try: 2 * time.Second}
		wait.Go(func() {
			for i := w; i < len(order) && ctx.Err() == nil; i += workers {
				op := first[order[i]]
				a := resend(ctx, c, (i+w)%links.Count(), op)
				mu.Lock()
				responses[op.Request] = a
				mu.Unlock()
			}
		})
	}
	wait.Wait()
	h.summary.add(checker.Replays(ops, responses))
	return nil
}

// resend retries a request for a few seconds until it gets a verdict. If an attempt ends with an unknown outcome, it sets
// op.MayLinger: a later attempt may then return the stored verdict of that attempt, which is no violation.
func resend(ctx context.Context, c *caller.Caller, at int, op *history.Operation) history.Response {
	r := caller.RequestOf(op)
	var a history.Response
	for range 50 {
		a = c.Once(ctx, at, r, &op.Spec)
		if a.Outcome.Acknowledged() || ctx.Err() != nil {
			return a
		}
		op.MayLinger = op.MayLinger || a.Outcome == history.Unknown
		at = (at + 1) % c.Links.Count()
		time.Sleep(100 * time.Millisecond)
	}
	return a
}
