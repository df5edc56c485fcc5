package call

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// sendFunc sends a mutation over conn and prints the response.
type sendFunc func(ctx context.Context, conn grpc.ClientConnInterface) error

// Mutate sends a request through do or, with --dry-run, prints the verdict that it would get.
func (x *Call) Mutate(m Mutation, req proto.Message, do sendFunc) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error { return x.MutateWith(ctx, api, m, req, do) })
}

// MutatePlanned is mutate for a request that has to be planned at its source or sink. The cluster does that if it can.
func (x *Call) MutatePlanned(m Mutation, req proto.Message, do sendFunc) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		if x.Sent.Repeated() {
			return x.MutateWith(ctx, api, m, req, do)
		}
		if !m.DryRun || !x.Flags.Stale { // only the leader reaches agents
			err := x.checkFirst(ctx, api, m, req)
			if err == nil {
				err = x.MutateWith(ctx, api, m, req, do)
			}
			if !NeedsFallback(err) {
				return err
			}
			x.noAgent = Classify(err).Message
		}
		return x.planLocally(ctx, api, m, req, do)
	})
}

// checkFirst makes a dry run of a request whose id the user chose, and returns a failure at the source or sink. The real
// request would store that failure as its verdict, and the user could not repeat the command with the same id after fixing a
// table name.
func (x *Call) checkFirst(ctx context.Context, api *client.Client, m Mutation, req proto.Message) error {
	if m.DryRun || x.Sent.bound || x.Sent.Decided() {
		return nil
	}
	dry, err := dryRun(req)
	if err != nil {
		return err
	}
	resp, err := api.DryRun(ctx, dry)
	if err != nil && Classify(err).Class == client.Rejected && x.Sent.CachesRejections() {
		return nil
	}
	if v := resp.GetVerdict(); v.GetFacts()["class"] != "" {
		return &client.Error{
			Class: verdictClass(v), Reason: v.GetReason(), Message: v.GetMessage(), Facts: map[string]string{"node": v.GetFacts()["node"]},
		}
	}
	return err
}

// MutateWith is Mutate for a caller that has its client already.
func (x *Call) MutateWith(ctx context.Context, api *client.Client, m Mutation, req proto.Message, do sendFunc) error {
	if !m.DryRun {
		if _, raises := req.(*weirv1.UpgradeClusterRequest); !raises {
			if err := requireSupportedCluster(ctx, api); err != nil {
				return err
			}
		}
		return x.Confirmed(ctx, m.Yes, req, func(ctx context.Context) error {
			x.Sent.built = true
			return do(ctx, api)
		})
	}
	dry, err := dryRun(req)
	if err != nil {
		return err
	}
	dry.Read, dry.AtIndex = x.Read(), m.At
	r, err := api.DryRun(ctx, dry)
	if err != nil {
		return err
	}
	return x.printDryRun(r)
}
