package group

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

type groupWatermark struct {
	Group string        `arg:"" help:"Name of the group."`
	Wait  int64         `placeholder:"N" help:"Wait until the watermark is at least this number."`
	For   time.Duration `default:"1h" help:"With --wait: how long to wait."`
}

// Run prints a group's watermark. Standard output has only the number, for scripts.
func (c *groupWatermark) Run(x *call.Call) error {
	resp, err := c.read(x)
	if err != nil {
		return err
	}
	if resp.GetWatermark() < c.Wait {
		if resp, err = c.await(x, resp); err != nil {
			return err
		}
	}
	if x.AsJSON() {
		return x.JSON(struct {
			Group     string                `json:"group"`
			Watermark int64                 `json:"watermark,string"`
			Holder    *show.WatermarkHolder `json:"holder,omitempty"`
		}{c.Group, resp.GetWatermark(), show.WatermarkHolderRow(resp.GetHolder())})
	}
	switch holder := resp.GetHolder(); {
	case resp.GetWatermark() == 0:
		defer x.Note("weir: the group has no watermark until every shard has reported a number%s", call.DescribeIf(holder != nil, "; %s", holder.GetDetail()))
	case holder != nil:
		defer x.Note("weir: it is held because %s", holder.GetDetail())
	}
	return x.PrintLine("%d", resp.GetWatermark())
}

func (c *groupWatermark) read(x *call.Call) (resp *weirv1.GetWatermarkResponse, err error) {
	err = x.WithClient(func(ctx context.Context, api *client.Client) error {
		resp, err = weirv1.NewGroupsClient(api).GetWatermark(ctx, &weirv1.GetWatermarkRequest{Read: x.Read(), Group: c.Group})
		return err
	})
	return resp, err
}

func (c *groupWatermark) await(x *call.Call, before *weirv1.GetWatermarkResponse) (*weirv1.GetWatermarkResponse, error) {
	holder := before.GetHolder()
	x.Remark("the watermark is %d, and has yet to reach %d%s", before.GetWatermark(), c.Wait, call.DescribeIf(holder != nil, "; %s", holder.GetDetail()))
	ctx, cancel := context.WithTimeout(x.Context, c.For)
	defer cancel()
	reached, err := x.API.WaitWatermark(ctx, c.Group, c.Wait)
	return &weirv1.GetWatermarkResponse{Watermark: reached}, err
}
