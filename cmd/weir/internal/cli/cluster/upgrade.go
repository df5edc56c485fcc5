package cluster

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

// clusterUpgrade has no --dry-run: cluster status says whether an upgrade is available.
type clusterUpgrade struct {
	RequestID string `placeholder:"ID" help:"Retry the request with this id; it is applied once. Default: a new id."`
	Yes       bool   `help:"Do not ask if the new level's limits would reject workers. Scripts are never asked."`
}

// Run raises the feature level.
func (c *clusterUpgrade) Run(x *call.Call) error {
	m := call.Mutation{RequestID: c.RequestID, Yes: c.Yes}
	req := &weirv1.UpgradeClusterRequest{}
	return x.Send(m, weirv1.NewClusterClient(x).UpgradeCluster, req, func(ctx context.Context, r *weirv1.UpgradeClusterResponse) error {
		if err := call.RejectPartialUpgrade(ctx, x.API, r.GetLevel()); err != nil {
			return err
		}
		return x.PrintDone(r.GetHeader(), call.Done{Warnings: x.Warn(r.GetWarnings())}, "the cluster is at feature level %d", r.GetLevel())
	})
}
