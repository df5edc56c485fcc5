package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// Tenancy is a placement, stored as a line of owners.jsonl. Times are when the observer first saw the log entry applied.
type Tenancy struct {
	Dispatcher uint64 `json:"dispatcher"`
	Changefeed string `json:"changefeed"`
	Table      string `json:"table"`
	// From and To are the first key and the end of its range, hexadecimal.
	From  string `json:"from"`
	To    string `json:"to"`
	Node  string `json:"node"`
	Epoch uint64 `json:"epoch"`
	Began int64  `json:"began"`
	// Ended is 0 for the present owner.
	Ended  int64  `json:"ended"`
	Reason string `json:"reason,omitempty"`
}

// owners fetches the retained placement history of every dispatcher.
func (c *composed) owners(ctx context.Context) ([]Tenancy, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	dispatchers, err := c.Observer.dispatchers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list dispatchers: %w", err)
	}
	var list []Tenancy
	for _, d := range dispatchers {
		placements, err := c.admin.History(ctx, d.GetId(), nil)
		if err != nil {
			return nil, fmt.Errorf("read the placements of dispatcher %d: %w", d.GetId(), err)
		}
		list = append(list, c.tenancies(Tenancy{
			Dispatcher: d.GetId(), Changefeed: d.GetChangefeed(), Table: d.GetSchema() + "." + d.GetTable(),
			From: fmt.Sprintf("%x", d.GetSpan().GetStart()), To: fmt.Sprintf("%x", d.GetSpan().GetEnd()),
		}, placements)...)
	}
	return list, nil
}

func (c *composed) tenancies(line Tenancy, placements *weirv1.GetHistoryResponse) (list []Tenancy) {
	for _, r := range placements.GetRecords() {
		line.Node, line.Epoch, line.Reason = r.GetNode(), r.GetEpoch(), r.GetReason()
		line.Began, line.Ended = c.watch.at(r.GetPlacedAt()), c.watch.at(r.GetEndedAt())
		list = append(list, line)
	}
	if now := placements.GetDispatcher(); now.GetNode() != "" {
		line.Node, line.Epoch, line.Reason, line.Began, line.Ended = now.GetNode(), now.GetEpoch(), "", c.watch.at(now.GetPlacedAt()), 0
		list = append(list, line)
	}
	return list
}
