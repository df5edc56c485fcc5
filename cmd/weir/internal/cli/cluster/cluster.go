package cluster

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// Commands has the subcommands of weir cluster.
type Commands struct {
	call.Connection

	Status   clusterStatus   `cmd:"" help:"Show servers, leader and counters, and compare the servers' states."`
	Concerns clusterConcerns `cmd:"" help:"List what needs attention, with the next step for each."`
	Plan     clusterPlan     `cmd:"" help:"Show the scheduler's next moves and their reasons, and change nothing."`
	Members  clusterMembers  `cmd:"" help:"List the servers with their replication progress, or wait until all have caught up."`
	Remove   clusterRemove   `cmd:"" help:"Remove a server from the cluster. Its id cannot be used again."`
	Transfer clusterTransfer `cmd:"" help:"Transfer leadership to another server."`
	Upgrade  clusterUpgrade  `cmd:"" help:"Raise the feature level once every server supports it. This cannot be undone."`
}

// unknownAgeMS is the age reported by a server that cannot tell when its state was last current.
const unknownAgeMS = uint64(math.MaxInt64 / time.Millisecond)

type clusterStatus struct{}

// Run shows the cluster's status. It fails if the servers' state hashes differ.
func (c *clusterStatus) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		r, err := api.Status(ctx, true, x.Read())
		if err != nil {
			return err
		}
		row := show.ClusterRow(r)
		if x.AsJSON() {
			err = x.JSON(row)
		} else {
			err = clusterTables(x, &row)
		}
		if err != nil || !row.Differ() {
			return err
		}
		return call.CommandError(client.Fault, "STATE_DIFFERS", "the servers' states differ at entry %d", row.CommonIndex).
			Next("see which server to repair with: weir cluster concerns")
	})
}

func clusterTables(x *call.Call, c *show.Cluster) error {
	leader := show.Dash(c.Leader)
	if c.LeaderAddress != "" {
		leader += " at " + c.LeaderAddress
	}
	state := fmt.Sprintf("entry %d, log time %s", c.Index, show.Ago(int64(c.LogTimeMS)))
	switch {
	case c.Stale && c.AgeMS >= unknownAgeMS:
		state += fmt.Sprintf(", of unknown age: %s has no leader or has not caught up", c.Server)
	case c.Stale:
		state += fmt.Sprintf(", as seen by %s %s ago", c.Server, show.Ago(int64(c.AgeMS)))
	}
	level := call.Number(uint64(c.Level))
	if c.AvailableLevel != 0 {
		level += fmt.Sprintf(" (level %d is available: weir cluster upgrade)", c.AvailableLevel)
	}
	facts := [][2]string{
		{"cluster", c.Cluster},
		{"leader", leader},
		{"term", call.Number(c.Term)},
		{"generation", call.Number(c.Generation)},
		{"feature level", level},
		{"state", state},
	}
	if c.Dispatchers > 0 { // neither count includes anything of a group
		facts = append(facts, [2]string{"dispatchers", call.Number(c.Dispatchers)}, [2]string{"running operators", call.Number(uint64(c.RunningOperators))})
	}
	facts = append(facts, [2]string{"nodes", strconv.FormatUint(uint64(c.Nodes), 10)})
	if c.Groups+c.Workers > 0 {
		groups := fmt.Sprintf("%d, with %s and %s", c.Groups, call.Count(int(c.Shards), "shard"), call.Count(int(c.Workers), "worker"))
		facts = append(facts, [2]string{"groups", groups})
	}
	if err := x.PrintFacts(facts); err != nil {
		return err
	}
	g := show.NewGrid("SERVER", "ADDRESS", "ROLE", "APPLIED", "CONTACT", "STATE HASH", "LAG", "DISK", "VERSION")
	hashes := 0
	for _, m := range c.Members {
		if m.Hash != "" {
			hashes++
		}
		role, contact := m.Role, "no"
		if m.InContact {
			contact = "yes"
		}
		if !m.Reachable {
			role, contact = "unreachable", m.Error
		}
		g.Add(m.ID, m.Address, role, show.Entry(m.AppliedIndex), contact, m.Hash, m.Lag(), m.Disk.Summary(), m.Version)
	}
	if err := x.PrintLine(""); err != nil {
		return err
	}
	if err := x.Table(g, "no servers have announced themselves yet"); err != nil {
		return err
	}
	if c.CommonIndex == 0 || c.Differ() || hashes < min(2, len(c.Members)) {
		return nil
	}
	return x.PrintLine("\nstate hashes at entry %d are equal", c.CommonIndex)
}
