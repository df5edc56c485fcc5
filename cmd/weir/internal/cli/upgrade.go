package cli

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// clusterUpgrade has no --dry-run: cluster status says whether an upgrade is available.
type clusterUpgrade struct {
	RequestID string `placeholder:"ID" help:"Retry the request with this id; it is applied once. Default: a new id."`
}

// Run raises the feature level.
func (c *clusterUpgrade) Run(x *call) error {
	m := Mutation{RequestID: c.RequestID}
	header, err := x.header(m)
	if err != nil {
		return err
	}
	req := &weirv1.UpgradeClusterRequest{Header: header}
	return x.mutate(m, req, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := weirv1.NewClusterClient(conn).UpgradeCluster(ctx, req)
		if status.Code(err) == codes.Unimplemented {
			return outdatedServer(ctx, x.api, err)
		}
		if err != nil {
			return err
		}
		return x.printDone(r.GetHeader(), Done{}, "the cluster is at feature level %d", r.GetLevel())
	})
}

// outdatedServer builds the rejection that a server too old to know UpgradeCluster cannot send.
func outdatedServer(ctx context.Context, api *client.Client, cause error) error {
	s, err := api.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	for _, m := range s.GetMembers() {
		if m.GetVoter() && m.GetHighestLevel() < fsm.HighestLevel {
			return &client.Error{Class: client.Rejected, Reason: fsm.FeatureLevel.String(), Message: fmt.Sprintf(
				"server %s has not announced feature level %d; upgrade every server first", m.GetId(), fsm.HighestLevel)}
		}
	}
	return cause
}
