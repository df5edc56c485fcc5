package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// Placement is a placement, stored as a line of owners.jsonl. Times are when the observer first saw the log entry applied.
type Placement struct {
	Dispatcher uint64 `json:"dispatcher"`
	Changefeed string `json:"changefeed"`
	Table      string `json:"table"`
	// From and To are the first key and the end of the dispatcher's range, in hexadecimal.
	From  string `json:"from"`
	To    string `json:"to"`
	Node  string `json:"node"`
	Epoch uint64 `json:"epoch"`
	Began int64  `json:"began"`
	// Ended is 0 for the current placement.
	Ended  int64  `json:"ended"`
	Reason string `json:"reason,omitempty"`
}

// owners fetches the retained placement history of every dispatcher.
func (c *composed) owners(ctx context.Context) ([]Placement, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	dispatchers, err := c.Observer.dispatchers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list dispatchers: %w", err)
	}
	var list []Placement
	for _, d := range dispatchers {
		placements, err := c.admin.History(ctx, d.GetId(), nil)
		if err != nil {
			return nil, fmt.Errorf("read the placements of dispatcher %d: %w", d.GetId(), err)
		}
		list = append(list, c.placementRecords(Placement{
			Dispatcher: d.GetId(), Changefeed: d.GetChangefeed(), Table: d.GetSchema() + "." + d.GetTable(),
			From: fmt.Sprintf("%x", d.GetSpan().GetStart()), To: fmt.Sprintf("%x", d.GetSpan().GetEnd()),
		}, placements)...)
	}
	return list, nil
}

func (c *composed) placementRecords(line Placement, placements *weirv1.GetHistoryResponse) (list []Placement) {
	for _, r := range placements.GetRecords() {
		line.Node, line.Epoch, line.Reason = r.GetNode(), r.GetEpoch(), r.GetReason()
		line.Began, line.Ended = c.leaders.appliedAt(r.GetPlacedAt()), c.leaders.appliedAt(r.GetEndedAt())
		list = append(list, line)
	}
	if now := placements.GetDispatcher(); now.GetNode() != "" {
		line.Node, line.Epoch, line.Reason, line.Began, line.Ended = now.GetNode(), now.GetEpoch(), "", c.leaders.appliedAt(now.GetPlacedAt()), 0
		list = append(list, line)
	}
	return list
}
