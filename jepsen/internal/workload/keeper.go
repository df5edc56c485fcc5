package workload

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
)

// tableKeeper adds and drops the tables of a changefeed.
type tableKeeper struct {
	client     *Client
	changefeed string
	requests   int
}

// changeTable retries a drop or add until it gets a verdict. A rejection means that an earlier attempt with an unknown outcome
// was applied. The end of the run does not cancel it.
func (k *tableKeeper) changeTable(ctx context.Context, kind history.Kind, table string) error {
	ctx = context.WithoutCancel(ctx)
	for {
		now, err := k.client.Clock(ctx)
		if err != nil {
			return fmt.Errorf("client %s: %w", k.client.Name, err)
		}
		k.requests++
		request := caller.Request{ID: fmt.Sprintf("%s-%d", k.client.Name, k.requests), TimeMS: now}
		op := k.client.Doer.Do(ctx, request, history.Spec{Kind: kind, Changefeed: k.changefeed, Table: table})
		if op.Answer.Outcome.Acknowledged() {
			return nil
		}
	}
}
