package client

import (
	"context"
	"iter"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/outcome"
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

// ChangeShards adds and removes named shards, or parks shards. The header is optional.
func (c *Client) ChangeShards(ctx context.Context, req *weirv1.ChangeShardsRequest) (*weirv1.ChangeShardsResponse, error) {
	return weirv1.NewGroupsClient(c).ChangeShards(ctx, req)
}

// UpdateGroup changes a group's placement rules, its limits or its protection. The header is optional.
func (c *Client) UpdateGroup(ctx context.Context, req *weirv1.UpdateGroupRequest) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewGroupsClient(c).UpdateGroup(ctx, req)
	return resp.GetHeader(), err
}

// ResizeGroup begins a resize, which is complete when the group's ResizeLeft is 0. The header is optional.
func (c *Client) ResizeGroup(ctx context.Context, req *weirv1.ResizeGroupRequest) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewGroupsClient(c).ResizeGroup(ctx, req)
	return resp.GetHeader(), err
}

// PauseGroup begins to stop every shard of a group.
func (c *Client) PauseGroup(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewGroupsClient(c).PauseGroup(ctx, &weirv1.PauseGroupRequest{Name: name})
	return resp.GetHeader(), err
}

// ResumeGroup ends the pause of a group, whose parked shards stay parked. If shards are named, it resumes those instead.
func (c *Client) ResumeGroup(ctx context.Context, name string, shards ...string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewGroupsClient(c).ResumeGroup(ctx, &weirv1.ResumeGroupRequest{Name: name, Shards: shards})
	return resp.GetHeader(), err
}

// ResumeFailedShards resumes every shard of a group that a fatal error has parked, or that is isolated. Shards that a user has parked
// stay parked, and a paused group stays paused.
func (c *Client) ResumeFailedShards(ctx context.Context, name string) (*weirv1.ResumeGroupResponse, error) {
	return weirv1.NewGroupsClient(c).ResumeGroup(ctx, &weirv1.ResumeGroupRequest{Name: name, Failed: true})
}

// RemoveGroup begins the removal of a group. Its name is free when its last shard has stopped.
func (c *Client) RemoveGroup(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewGroupsClient(c).RemoveGroup(ctx, &weirv1.RemoveGroupRequest{Name: name})
	return resp.GetHeader(), err
}

// MoveShard begins to move a shard from any owner, or from none, to a worker, whose name may omit the prefix GROUP/.
// [Client.WaitOperator] waits for the result.
func (c *Client) MoveShard(ctx context.Context, group, shard, worker string) (*weirv1.Admission, error) {
	owner, err := c.Owner(ctx, &weirv1.GetOwnerRequest{Group: group, Subject: &weirv1.GetOwnerRequest_Shard{Shard: shard}})
	if err != nil {
		return nil, err
	}
	return c.AdmitOperator(ctx, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: owner.GetDispatcher(), FromAny: owner.GetNode() != "",
		To: group + "/" + strings.TrimPrefix(worker, group+"/"),
	})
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
	return collect(paginate(ctx, weirv1.NewNodesClient(c).ListNodes, req, (*weirv1.ListNodesResponse).GetNodes))
}

// Owner returns the owner of a shard, or of the shard that a key belongs to.
func (c *Client) Owner(ctx context.Context, req *weirv1.GetOwnerRequest) (*weirv1.Owner, error) {
	resp, err := weirv1.NewGroupsClient(c).GetOwner(ctx, req)
	return resp.GetOwner(), err
}

// WithoutWorkerText returns a context whose calls get no error messages of workers, even with an operator's certificate. It is for
// responses that will be passed on to others.
func WithoutWorkerText(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, outcome.MetaWithoutWorkerText, "true")
}
