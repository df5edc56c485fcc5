package client

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
)

// CreateChangefeed starts a replication job. The header is optional.
func (c *Client) CreateChangefeed(
	ctx context.Context, req *weirv1.CreateChangefeedRequest,
) (*weirv1.CreateChangefeedResponse, error) {
	return weirv1.NewChangefeedsClient(c).CreateChangefeed(ctx, req)
}

// CheckChangefeed returns the problems of a new or existing changefeed's source and sink, errors first.
func (c *Client) CheckChangefeed(ctx context.Context, req *weirv1.CheckChangefeedRequest) ([]*weirv1.Problem, error) {
	resp, err := weirv1.NewChangefeedsClient(c).CheckChangefeed(ctx, req)
	return resp.GetProblems(), err
}

// Changefeeds lists every changefeed, oldest first.
func (c *Client) Changefeeds(ctx context.Context, read *weirv1.ReadOptions) ([]*weirv1.Changefeed, error) {
	req := &weirv1.ListChangefeedsRequest{Read: read}
	return collect(paginate(ctx, weirv1.NewChangefeedsClient(c).ListChangefeeds, req, (*weirv1.ListChangefeedsResponse).GetChangefeeds))
}

// Changefeed returns one changefeed by name.
func (c *Client) Changefeed(ctx context.Context, name string, read *weirv1.ReadOptions) (*weirv1.Changefeed, error) {
	resp, err := weirv1.NewChangefeedsClient(c).GetChangefeed(ctx, &weirv1.GetChangefeedRequest{Read: read, Name: name})
	return resp.GetChangefeed(), err
}

// PauseChangefeed stops every dispatcher of a changefeed and keeps its state.
func (c *Client) PauseChangefeed(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewChangefeedsClient(c).PauseChangefeed(ctx, &weirv1.PauseChangefeedRequest{Name: name})
	return resp.GetHeader(), err
}

// ResumeChangefeed lets the dispatchers of a paused changefeed be placed again.
func (c *Client) ResumeChangefeed(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewChangefeedsClient(c).ResumeChangefeed(ctx, &weirv1.ResumeChangefeedRequest{Name: name})
	return resp.GetHeader(), err
}

// RemoveChangefeed starts the removal of a changefeed.
func (c *Client) RemoveChangefeed(ctx context.Context, name string) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewChangefeedsClient(c).RemoveChangefeed(ctx, &weirv1.RemoveChangefeedRequest{Name: name})
	return resp.GetHeader(), err
}

// AddTables adds tables to a changefeed. The header is optional.
func (c *Client) AddTables(ctx context.Context, req *weirv1.AddTablesRequest) (*weirv1.AddTablesResponse, error) {
	return weirv1.NewTablesClient(c).AddTables(ctx, req)
}

// DropTables removes tables from a changefeed. The header is optional.
func (c *Client) DropTables(ctx context.Context, req *weirv1.DropTablesRequest) (*weirv1.DropTablesResponse, error) {
	return weirv1.NewTablesClient(c).DropTables(ctx, req)
}

// Tables lists the tables of a changefeed, oldest first.
func (c *Client) Tables(ctx context.Context, changefeed string, read *weirv1.ReadOptions) ([]*weirv1.Table, error) {
	req := &weirv1.ListTablesRequest{Read: read, Changefeed: changefeed}
	return collect(paginate(ctx, weirv1.NewTablesClient(c).ListTables, req, (*weirv1.ListTablesResponse).GetTables))
}

// UpdateChangefeed changes settings of a paused or failed changefeed. The header is optional.
func (c *Client) UpdateChangefeed(
	ctx context.Context, req *weirv1.UpdateChangefeedRequest,
) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewChangefeedsClient(c).UpdateChangefeed(ctx, req)
	return resp.GetHeader(), err
}

// ResumeFrom is ResumeChangefeed with an explicit resume position. The header is optional.
func (c *Client) ResumeFrom(
	ctx context.Context, req *weirv1.ResumeChangefeedRequest,
) (*weirv1.ResumeChangefeedResponse, error) {
	return weirv1.NewChangefeedsClient(c).ResumeChangefeed(ctx, req)
}
