package run

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/model"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Some bugs show only in a cluster that has run for longer than its request retention, by default an hour. An agent or an idle
// client may then stamp a request with a log time that it learned long ago, and be rejected with REQUEST_TOO_OLD. Aging brings
// a cluster into that state in seconds.

// Aging records that, from log entry Index on, the cluster rejects as too old any request stamped before the log time FloorMS.
type Aging struct {
	Index   uint64 `json:"index"`
	FloorMS uint64 `json:"floor_ms"`
}

// age moves the deduplication window past every log time that agents and clients have seen so far, as an hour of uptime does.
// It shortens the retention to do that. Afterwards it restores the retention, because the checkers need retried requests to get
// their original verdicts.
func (c *composed) age(ctx context.Context) (err error) {
	const shortRetentionMS = 500
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c.idle, err = c.newClient("jepsen-idle")
	if err != nil {
		return err
	}
	var retentionMS uint64
	if err := c.updatePolicy(ctx, func(p *weirv1.Policy) {
		retentionMS, p.KeepRequestsMs = p.GetKeepRequestsMs(), shortRetentionMS
	}); err != nil {
		return err
	}
	old, err := c.idle.NewRequest(ctx)
	if err != nil {
		return fmt.Errorf("age the cluster: %w", err)
	}
	if _, err := c.awaitTooOld(ctx, old.GetRequestTimeMs()); err != nil {
		return err
	}
	if err := c.updatePolicy(ctx, func(p *weirv1.Policy) { p.KeepRequestsMs = retentionMS }); err != nil {
		return err
	}
	// The window kept moving until the retention was restored, so read its final position.
	c.setting.Aged, err = c.awaitTooOld(ctx, old.GetRequestTimeMs())
	if err != nil {
		return err
	}
	c.summary.note("aged: requests stamped before log time %d ms were too old when the faults began", c.setting.Aged.FloorMS)
	return nil
}

// awaitTooOld sends new requests with a fixed timestamp until the cluster rejects that timestamp.
func (c *composed) awaitTooOld(ctx context.Context, timeMS uint64) (*Aging, error) {
	for ; ; sleep.For(ctx, 100*time.Millisecond) {
		err := probe(ctx, c.admin, &weirv1.RequestHeader{RequestId: rand.Text(), RequestTimeMs: timeMS})
		if e, ok := errors.AsType[*client.Error](err); ok && e.Reason == "REQUEST_TOO_OLD" {
			index, indexErr := strconv.ParseUint(e.Facts["index"], 10, 64)
			oldest, oldestErr := strconv.ParseUint(e.Facts["want"], 10, 64)
			return &Aging{Index: index, FloorMS: oldest}, errors.Join(indexErr, oldestErr)
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("age the cluster: log time %d ms never became too old: %w", timeMS, errors.Join(err, ctx.Err()))
		}
	}
}

// probe sends a request that has no effect, and returns nil if it passed deduplication.
func probe(ctx context.Context, api *client.Client, header *weirv1.RequestHeader) error {
	_, err := weirv1.NewOperatorsClient(api).CancelOperator(ctx, &weirv1.CancelOperatorRequest{Header: header, OpId: math.MaxInt64})
	if client.Reason(err) == "NO_SUCH_OPERATOR" {
		return nil
	}
	return err
}

// checkIdleClient checks that a Go client still works after it was idle for longer than the retention.
func (c *composed) checkIdleClient(ctx context.Context) {
	if c.idle == nil {
		return
	}
	header, err := c.idle.NewRequest(ctx)
	if err == nil {
		err = probe(ctx, c.idle, header)
	}
	if err != nil {
		c.summary.recordTimeout(fmt.Errorf("the request of an idle client failed: %w", err))
	}
}

// checkAgentExits checks that aged agents could deregister when the cluster was stopped.
func (c *composed) checkAgentExits() {
	if c.setting.Aged == nil {
		return
	}
	for _, agent := range c.cluster.Agents {
		if status := agent.Latest().Status; status != "exit status 0" {
			c.summary.recordTimeout(fmt.Errorf("the graceful shutdown of %s ended with %s; see %s", agent.Name, status, agent.LogFile))
		}
	}
}

// accepted returns the entries without the commands that an aged cluster must have rejected as too old. The model does not
// simulate the deduplication window, and would apply them. If the cluster did apply one, it now differs from the model, and the
// checkers report that. The receiver is nil if the cluster was not aged.
func (a *Aging) accepted(entries iter.Seq2[*model.Entry, error]) iter.Seq2[*model.Entry, error] {
	if a == nil {
		return entries
	}
	return func(yield func(*model.Entry, error) bool) {
		for e, err := range entries {
			if err == nil && e.Index >= a.Index {
				e.Commands = slices.DeleteFunc(e.Commands, func(c model.Command) bool { return c.RequestID != "" && c.RequestTimeMS < a.FloorMS })
			}
			if !yield(e, err) {
				return
			}
		}
	}
}
