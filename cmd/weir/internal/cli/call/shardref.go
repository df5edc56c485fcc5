package call

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// DispatcherRef is an argument that names a dispatcher: its id, or GROUP/SHARD.
type DispatcherRef struct {
	id           uint64
	Group, Shard string
}

// UnmarshalText parses the argument. A shard's name may contain a slash, but a group's cannot.
func (r *DispatcherRef) UnmarshalText(text []byte) (err error) {
	if group, shard, _ := strings.Cut(string(text), "/"); group != "" && shard != "" {
		r.Group, r.Shard = group, shard
		return nil
	}
	r.id, err = strconv.ParseUint(string(text), 0, 64)
	if err != nil {
		return fmt.Errorf("%q is neither a dispatcher's id nor GROUP/SHARD", text)
	}
	return nil
}

// MarshalJSON writes an id as a number, so that the fingerprint of a command line is the same as in earlier releases.
func (r DispatcherRef) MarshalJSON() ([]byte, error) {
	if r.Group == "" {
		return json.Marshal(r.id)
	}
	return json.Marshal(r.String())
}

func (r *DispatcherRef) String() string {
	if r.Group == "" {
		return Number(r.id)
	}
	return r.Group + "/" + r.Shard
}

// Describe names the dispatcher with the given id as the user has named it.
func (r *DispatcherRef) Describe(id uint64) string {
	if r == nil || r.Group == "" {
		return "dispatcher " + Number(id)
	}
	return "shard " + r.Shard + " of group " + r.Group
}

// Resolve returns the dispatcher's id, or 0 if the argument was not given.
func (r *DispatcherRef) Resolve(x *Call) (id uint64, err error) {
	if r.Group == "" {
		return r.id, nil
	}
	if x.Sent.Repeated() { // the request gets its first response, even if the shard has been dropped since
		id, _ = strconv.ParseUint(x.Sent.first.GetVerdict().GetFacts()["dispatcher"], 10, 64)
		return id, nil
	}
	err = x.WithClient(func(ctx context.Context, api *client.Client) error {
		owner, err := api.Owner(ctx, &weirv1.GetOwnerRequest{Read: x.Read(), Group: r.Group, Subject: &weirv1.GetOwnerRequest_Shard{Shard: r.Shard}})
		id = owner.GetDispatcher()
		return err
	})
	return id, err
}

// WorkFilter holds the flags that restrict a list to one changefeed or group, or extend it to all groups.
type WorkFilter struct {
	Changefeed string `xor:"work" placeholder:"NAME" help:"Filter by changefeed."`
	Group      string `xor:"work" placeholder:"NAME" help:"Filter by shard group."`
	Groups     bool   `help:"Include shard groups, which are otherwise shown only if a filter names them."`
}

// Name is the value for the API's filter, which takes either kind of name.
func (f *WorkFilter) Name() string { return cmp.Or(f.Changefeed, f.Group) }

// ShardFacts is the text of dispatcher get for a shard, which has no keys and no position.
func ShardFacts(d *weirv1.Dispatcher) [][2]string {
	row := show.DispatcherRow(d)
	return append([][2]string{
		{"id", Number(row.ID)},
		{"shard", row.Subject()},
		{"phase", row.Phase + ", since " + show.Entry(row.PhaseAt)},
		{"worker", row.Node},
		{"epoch", row.Epoch},
		{"token", show.FencingToken(d.GetEpoch())},
		{"operator", row.Operator},
		{"failures", Number(uint64(row.Failures))},
	}, PresentFacts([][2]string{
		{"load per second", UnlessZero(d.GetLoadPerSecond())},
		{"total load", UnlessZero(d.GetProgress().GetRows())},
		{"pinned to", row.PinnedNode},
		{"held by removal", row.HeldBy},
	}...)...)
}
