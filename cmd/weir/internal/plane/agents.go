package plane

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// Agents is the part of the control plane whose work agents do.
type Agents interface {
	Sources() weirv1.SourcesClient
	AbandonChangefeed(ctx context.Context, name string, id uint64) (*weirv1.ResponseHeader, error)
}

var _ Agents = connected{}

// AgentsOf returns nil below feature level 3. A command has to check, because older servers ignore unknown fields.
func AgentsOf(ctx context.Context, p Plane, read *weirv1.ReadOptions) (Agents, error) {
	agents, ok := p.(Agents)
	if !ok {
		return nil, nil
	}
	if status, err := p.Status(ctx, false, read); err != nil || status.GetLevel() < fsm.Level3 {
		return nil, err
	}
	return agents, nil
}
