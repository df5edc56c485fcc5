package client

import (
	"context"
	"iter"

	"github.com/weir-project/weir/api/weirv1"
)

// CreateGroup creates a shard group. The header is optional.
func (c *Client) CreateGroup(ctx context.Context, req *weirv1.CreateGroupRequest) (*weirv1.CreateGroupResponse, error) {
	return weirv1.NewGroupsClient(c).CreateGroup(ctx, req)
}

// Group returns one shard group by name.
func (c *Client) Group(ctx context.Context, name string, read *weirv1.ReadOptions) (*weirv1.Group, error) {
	resp, err := weirv1.NewGroupsClient(c).GetGroup(ctx, &weirv1.GetGroupRequest{Read: read, Name: name})
	return resp.GetGroup(), err
}

// Groups lists every shard group, oldest first.
func (c *Client) Groups(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.Group, error) {
	req := &weirv1.ListGroupsRequest{Read: read}
	return collect(paginate(ctx, weirv1.NewGroupsClient(c).ListGroups, req, (*weirv1.ListGroupsResponse).GetGroups))
}

// ChangeShards adds and removes named shards. The header is optional.
func (c *Client) ChangeShards(ctx context.Context, req *weirv1.ChangeShardsRequest) (*weirv1.ChangeShardsResponse, error) {
	return weirv1.NewGroupsClient(c).ChangeShards(ctx, req)
}

// Shards yields a group's shards, oldest first. Each page is a separate read. Iteration stops after yielding an error.
func (c *Client) Shards(ctx context.Context, req *weirv1.ListShardsRequest) iter.Seq2[*weirv1.Shard, error] {
	return paginate(ctx, weirv1.NewGroupsClient(c).ListShards, req, (*weirv1.ListShardsResponse).GetShards)
}

// Workers lists the nodes that have joined a group, by name, including those that have recently ended.
func (c *Client) Workers(ctx context.Context, group string, read *weirv1.ReadOptions) ([]*weirv1.Node, error) {
	return c.ListNodes(ctx, &weirv1.ListNodesRequest{Read: read, Group: group})
}

// ListNodes lists the nodes that a request selects, by name. [Client.Nodes] omits the workers of groups.
func (c *Client) ListNodes(ctx context.Context, req *weirv1.ListNodesRequest) ([]*weirv1.Node, error) {
	return collect(paginate(ctx, c.nodes.ListNodes, req, (*weirv1.ListNodesResponse).GetNodes))
}

// Owner returns the owner of a shard, or of the shard that a key belongs to.
func (c *Client) Owner(ctx context.Context, req *weirv1.GetOwnerRequest) (*weirv1.Owner, error) {
	resp, err := weirv1.NewGroupsClient(c).GetOwner(ctx, req)
	return resp.GetOwner(), err
}
