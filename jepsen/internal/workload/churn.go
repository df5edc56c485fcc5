package workload

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Churner removes the dispatchers of some tables, in races with moves and cancels. It then drops each table and adds it again.
// Sometimes it waits in between, so that the changefeed's watermark advances without the table.
type Churner struct {
	Client     *Client
	Board      *ClusterView
	Changefeed string
	Tables     []string
	// Pause is the wait between two tables. Away is the occasional wait between a drop and the add.
	Pause, Away time.Duration

	count int
}

// Run churns until ctx is done. It leaves every table in the changefeed.
func (c *Churner) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		table := c.Tables[c.Client.Rand.IntN(len(c.Tables))]
		if d, ok := c.Board.Of(Churn, table); ok {
			if err := c.remove(ctx, d); err != nil {
				return err
			}
		}
		if err := c.renew(ctx, table); err != nil {
			return err
		}
		sleep.For(ctx, c.Pause)
	}
	return nil
}

// remove removes a dispatcher, usually while a move is in progress.
func (c *Churner) remove(ctx context.Context, d DispatcherInfo) error {
	r := c.Client.Rand
	if r.IntN(3) > 0 {
		op, err := c.do(ctx, history.Spec{Kind: history.Move, Dispatcher: d.ID, FromAny: true, To: c.Board.Node(r)})
		if err != nil {
			return err
		}
		if op.Answer.Outcome == history.OK && r.IntN(2) == 0 {
			if _, err := c.do(ctx, history.Spec{Kind: history.Cancel, Operator: op.Answer.Operator}); err != nil {
				return err
			}
		}
	}
	_, err := c.do(ctx, history.Spec{Kind: history.Remove, Dispatcher: d.ID})
	return err
}

// renew drops a table and adds it again.
func (c *Churner) renew(ctx context.Context, table string) error {
	if err := c.changeTable(ctx, history.DropTable, table); err != nil {
		return err
	}
	if c.Client.Rand.IntN(4) == 0 {
		sleep.For(ctx, c.Away)
	}
	return c.changeTable(ctx, history.AddTable, table)
}

// changeTable retries a drop or add until it gets a verdict. A rejection means that an earlier attempt with an unknown outcome
// was applied.
func (c *Churner) changeTable(ctx context.Context, kind history.Kind, table string) error {
	for {
		op, err := c.do(ctx, history.Spec{Kind: kind, Changefeed: c.Changefeed, Table: table})
		if err != nil || op.Answer.Outcome.Acknowledged() {
			return err
		}
	}
}

// do sends one request, which the end of the run does not cancel.
func (c *Churner) do(ctx context.Context, spec history.Spec) (*history.Operation, error) {
	ctx = context.WithoutCancel(ctx)
	now, err := c.Client.Clock(ctx)
	if err != nil {
		return nil, fmt.Errorf("client %s: %w", c.Client.Name, err)
	}
	c.count++
	return c.Client.Doer.Do(ctx, caller.Request{ID: fmt.Sprintf("%s-%d", c.Client.Name, c.count), TimeMS: now}, spec), nil
}
