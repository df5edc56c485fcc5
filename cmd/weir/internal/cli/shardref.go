package cli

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

// dispatcherRef is an argument that names a dispatcher: its id, or GROUP/SHARD.
type dispatcherRef struct {
	id           uint64
	group, shard string
}

// UnmarshalText parses the argument. A shard's name may contain a slash, but a group's cannot.
func (r *dispatcherRef) UnmarshalText(text []byte) (err error) {
	if group, shard, _ := strings.Cut(string(text), "/"); group != "" && shard != "" {
		r.group, r.shard = group, shard
		return nil
	}
	r.id, err = strconv.ParseUint(string(text), 0, 64)
	if err != nil {
		return fmt.Errorf("%q is neither a dispatcher's id nor GROUP/SHARD", text)
	}
	return nil
}

// MarshalJSON writes an id as a number, so that the fingerprint of a command line is the same as in earlier releases.
func (r dispatcherRef) MarshalJSON() ([]byte, error) {
	if r.group == "" {
		return json.Marshal(r.id)
	}
	return json.Marshal(r.String())
}

func (r *dispatcherRef) String() string {
	if r.group == "" {
		return number(r.id)
	}
	return r.group + "/" + r.shard
}

// describe names the dispatcher with the given id as the user has named it.
func (r *dispatcherRef) describe(id uint64) string {
	if r == nil || r.group == "" {
		return "dispatcher " + number(id)
	}
	return "shard " + r.shard + " of group " + r.group
}

// resolve returns the dispatcher's id, or 0 if the argument was not given.
func (r *dispatcherRef) resolve(x *call) (id uint64, err error) {
	if r.group == "" {
		return r.id, nil
	}
	if x.sent.repeated() { // the request gets its first response, even if the shard has been dropped since
		id, _ = strconv.ParseUint(x.sent.first.GetVerdict().GetFacts()["dispatcher"], 10, 64)
		return id, nil
	}
	err = x.withClient(func(ctx context.Context, api *client.Client) error {
		owner, err := api.Owner(ctx, &weirv1.GetOwnerRequest{Read: x.read(), Group: r.group, Subject: &weirv1.GetOwnerRequest_Shard{Shard: r.shard}})
		id = owner.GetDispatcher()
		return err
	})
	return id, err
}

// workFilter holds the flags that restrict a list to one changefeed or group, or extend it to all groups.
type workFilter struct {
	Changefeed string `xor:"work" placeholder:"NAME" help:"Filter by changefeed."`
	Group      string `xor:"work" placeholder:"NAME" help:"Filter by shard group."`
	Groups     bool   `help:"Include shard groups, which are otherwise shown only if a filter names them."`
}

// name is the value for the API's filter, which takes either kind of name.
func (f *workFilter) name() string { return cmp.Or(f.Changefeed, f.Group) }

// shardFacts is the text of dispatcher get for a shard, which has no keys and no position.
func shardFacts(d *weirv1.Dispatcher) [][2]string {
	row := show.DispatcherRow(d)
	return append([][2]string{
		{"id", number(row.ID)},
		{"shard", row.Subject()},
		{"phase", row.Phase + ", since " + show.Entry(row.PhaseAt)},
		{"worker", row.Node},
		{"epoch", row.Epoch},
		{"token", show.FencingToken(d.GetEpoch())},
		{"operator", row.Operator},
		{"failures", number(uint64(row.Failures))},
	}, presentFacts([][2]string{
		{"load", unlessZero(d.GetProgress().GetRows())}, {"pinned to", row.PinnedNode}, {"held by removal", row.HeldBy},
	}...)...)
}
