package call

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// sendFunc sends a mutation and prints the response.
type sendFunc func(ctx context.Context) error

// Invoke implements [grpc.ClientConnInterface], so that a command can name a method for [Call.Send] before it has connected.
func (x *Call) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	return x.API.Invoke(ctx, method, args, reply, options...)
}

// NewStream implements [grpc.ClientConnInterface].
func (x *Call) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return x.API.NewStream(ctx, desc, method, options...)
}

// Send is [Call.Mutate] for a command that makes one call, and passes a successful response to done.
func (x *Call) Send[Req proto.Message, Resp any](
	m Mutation, method func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req, done func(context.Context, Resp) error,
) error {
	return x.Mutate(m, req, func(ctx context.Context) error {
		resp, err := method(ctx, req)
		if err != nil {
			return err
		}
		return done(ctx, resp)
	})
}

// Mutate sends a request through do or, with --dry-run, prints the verdict that it would get. A request without a header gets
// that of [Call.Header]. A command that reads from the cluster to build its request calls Header itself, before those reads.
func (x *Call) Mutate(m Mutation, req proto.Message, do sendFunc) error {
	message := req.ProtoReflect()
	if field := message.Descriptor().Fields().ByName("header"); !message.Has(field) {
		header, err := x.Header(m)
		if err != nil {
			return err
		}
		message.Set(field, protoreflect.ValueOfMessage(header.ProtoReflect()))
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error { return x.MutateWith(ctx, api, m, req, do) })
}

// MutatePlanned is Mutate for a request that has its header, and must be planned at its source or sink. The cluster does that if it can.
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
			return do(ctx)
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
