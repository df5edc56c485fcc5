package cluster

import (
	"context"

	"google.golang.org/grpc"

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
	header, err := x.Header(m)
	if err != nil {
		return err
	}
	req := &weirv1.UpgradeClusterRequest{Header: header}
	return x.Mutate(m, req, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := weirv1.NewClusterClient(conn).UpgradeCluster(ctx, req)
		if err != nil {
			return err
		}
		if err := call.RejectPartialUpgrade(ctx, x.API, r.GetLevel()); err != nil {
			return err
		}
		return x.PrintDone(r.GetHeader(), call.Done{Warnings: x.Warn(r.GetWarnings())}, "the cluster is at feature level %d", r.GetLevel())
	})
}
