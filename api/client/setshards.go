package client

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
)

// SetShardsOption changes what [Client.SetShards] and [Client.SyncShards] do.
type SetShardsOption func(*weirv1.SetShardsRequest)

// DropUnlisted stops and removes the shards that are not listed, and so all of them if the list is empty. A worker's certificate
// may not do that.
func DropUnlisted() SetShardsOption { return func(r *weirv1.SetShardsRequest) { r.AllowDrop = true } }

// DryRun returns the difference, and changes nothing.
func DryRun() SetShardsOption { return func(r *weirv1.SetShardsRequest) { r.DryRun = true } }

// SetShards adds the listed shards that a group of named shards lacks. It removes none without [DropUnlisted]. The call is idempotent,
// and atomic up to a difference of 10,000 shards or 500 KiB. If other callers may add shards meanwhile, drop with [Client.SyncShards] instead.
func (c *Client) SetShards(ctx context.Context, group string, shards []string, options ...SetShardsOption) (*weirv1.SetShardsResponse, error) {
	return c.setShards(ctx, &weirv1.SetShardsRequest{Group: group, Shards: shards}, options)
}

func (c *Client) setShards(ctx context.Context, req *weirv1.SetShardsRequest, options []SetShardsOption) (*weirv1.SetShardsResponse, error) {
	for _, option := range options {
		option(req)
	}
	return weirv1.NewGroupsClient(c).SetShards(ctx, req)
}

// SyncShards calls list, and passes its result to [Client.SetShards]. It never drops a shard that was created after list was called,
// so a slow caller cannot remove the shard of a tenant who has just signed up. For that, store a tenant before you add its shard,
// and let list read current data.
//
// A tenant who returns under the same name may still have its old shard. So with [DropUnlisted], SyncShards calls list again, and adds
// the missing shards; the response then has such a name as both dropped and added. Repeat a call that has failed or was interrupted.
func (c *Client) SyncShards(
	ctx context.Context, group string, list func(context.Context) ([]string, error), options ...SetShardsOption,
) (*weirv1.SetShardsResponse, error) {
	before, err := weirv1.NewGroupsClient(c).GetGroup(ctx, &weirv1.GetGroupRequest{Name: group, SettingsOnly: true})
	if err != nil {
		return nil, err
	}
	shards, err := list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the shards of group %s: %w", group, err)
	}
	req := &weirv1.SetShardsRequest{Group: group, Shards: shards, SeenIndex: before.GetHeader().GetIndex()}
	first, err := c.setShards(ctx, req, options)
	if err != nil || req.GetDryRun() || !req.GetAllowDrop() { // the response to a repeated request names no dropped shard
		return first, err
	}
	// This call drops nothing, so it needs no third. A tenant who is stored after this list finds the shard gone, and adds it.
	second, err := c.SyncShards(ctx, group, list)
	if err != nil {
		return nil, fmt.Errorf("check the list again, since shards may have been dropped: %w", err)
	}
	second.Added, second.Dropped = append(first.GetAdded(), second.GetAdded()...), first.GetDropped()
	return second, nil
}
