package client

import (
	"context"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
)

// Nodes lists the nodes by name.
func (c *Client) Nodes(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.Node, error) {
	return c.ListNodes(ctx, &weirv1.ListNodesRequest{Read: read})
}

// Node returns one node.
func (c *Client) Node(ctx context.Context, name string, read *weirv1.ReadOptions) (*weirv1.Node, error) {
	resp, err := weirv1.NewNodesClient(c).GetNode(ctx, &weirv1.GetNodeRequest{Read: read, Name: name})
	return resp.GetNode(), err
}

// FenceNode stops renewing an incarnation's lease; 0 selects the live one. It returns the incarnation that was fenced.
func (c *Client) FenceNode(ctx context.Context, name string, incarnation uint64, why string) (uint64, error) {
	resp, err := weirv1.NewNodesClient(c).FenceNode(ctx, &weirv1.FenceNodeRequest{Name: name, Incarnation: incarnation, Why: why})
	return resp.GetIncarnation(), err
}

// Status returns the cluster's status. With probe, it includes each member's own status.
func (c *Client) Status(ctx context.Context, probe bool, read *weirv1.ReadOptions) (*weirv1.GetStatusResponse, error) {
	return weirv1.NewClusterClient(c).GetStatus(ctx, &weirv1.GetStatusRequest{Read: read, ProbeMembers: probe})
}

// ServerStatus returns the local status of the server at address, without retries or forwarding.
func (c *Client) ServerStatus(ctx context.Context, address string) (*weirv1.GetServerStatusResponse, error) {
	return callServer(ctx, c, address, weirv1.ClusterClient.GetServerStatus, &weirv1.GetServerStatusRequest{})
}

// HashAt returns the state hash of the server at address after the entry at index.
func (c *Client) HashAt(ctx context.Context, address string, index uint64) (*weirv1.Digest, error) {
	resp, err := callServer(ctx, c, address, weirv1.ClusterClient.HashAt, &weirv1.HashAtRequest{Index: index})
	return resp.GetHash(), err
}

// callServer makes a single attempt at the server at address.
func callServer[Req, Resp any](
	ctx context.Context, c *Client, address string, method func(weirv1.ClusterClient, context.Context, Req, ...grpc.CallOption) (*Resp, error), req Req,
) (*Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, min(c.config.Try, c.config.Call))
	defer cancel()
	cc, e := c.connect(ctx, address)
	if e != nil {
		return nil, e
	}
	resp, err := method(weirv1.NewClusterClient(cc), ctx, req)
	if err != nil {
		return nil, decode(err, address, false)
	}
	return resp, nil
}

// StartDrain starts moving all dispatchers off a node. [Client.Node] reports the progress.
func (c *Client) StartDrain(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewNodesClient(c).StartDrain(ctx, &weirv1.StartDrainRequest{Name: name})
	return resp.GetHeader(), err
}

// ClearDrain ends a drain.
func (c *Client) ClearDrain(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewNodesClient(c).ClearDrain(ctx, &weirv1.ClearDrainRequest{Name: name})
	return resp.GetHeader(), err
}

// Policy returns the replicated limits.
func (c *Client) Policy(ctx context.Context, read *weirv1.ReadOptions) (*weirv1.Policy, error) {
	resp, err := weirv1.NewClusterClient(c).GetPolicy(ctx, &weirv1.GetPolicyRequest{Read: read})
	return resp.GetPolicy(), err
}

// SetPolicy changes the limits named in UpdateFields, or all of them. The header is optional.
func (c *Client) SetPolicy(ctx context.Context, req *weirv1.SetPolicyRequest) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewClusterClient(c).SetPolicy(ctx, req)
	return resp.GetHeader(), err
}

// UpgradeCluster raises the cluster's feature level, which cannot be undone. The header is optional.
func (c *Client) UpgradeCluster(ctx context.Context, req *weirv1.UpgradeClusterRequest) (*weirv1.UpgradeClusterResponse, error) {
	return weirv1.NewClusterClient(c).UpgradeCluster(ctx, req)
}
