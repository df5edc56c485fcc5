package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// withShop adds the nodes n1 and n2, and the changefeed shop with the absent dispatchers 1 and 2 and the trigger 3.
func (r *rig) withShop() *rig {
	r.t.Helper()
	for _, name := range []fsm.NodeName{"n1", "n2"} {
		r.apply(&fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	r.apply(&fsm.CreateChangefeed{
		Name: "shop", Source: "in:", Sink: "out:", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "a"}, {Name: "b"}},
	})
	return r
}

func (r *rig) fails(line string, code int, message string) {
	r.t.Helper()
	got := r.run(line)
	require.Equal(r.t, code, got.code, "%s: %s", line, got.stderr)
	require.Contains(r.t, got.stderr, message, line)
}

func TestNodeSettingsAreSetAndShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t).withShop()
		require.NotContains(t, r.must("node list").stdout, "WEIGHT")
		r.must("node set n1 --label zone=a,disk=ssd --label rack=7 --weight 200")
		r.must("node set n1 --remove-label rack --label zone=b")
		require.Regexp(t, `WEIGHT +LABELS\nn1 .* 200 +disk=ssd,zone=b\nn2 .* 100 +-\n`, r.must("node list").stdout)
		require.Regexp(t, `weight +200\nlabels +disk=ssd,zone=b\n`, r.must("node get n1").stdout)
		require.Regexp(t, `(?s)"labels": \{\s+"disk": "ssd",\s+"zone": "b"\s+\},\s+"weight": 200`, r.must("node get n1 -o json").stdout)

		r.fails("node set n1", ExitUsage, "nothing to set")
		r.fails("node set n1 --weight 0", ExitUsage, "drain it")
		r.fails("node set n1 --label zone", ExitUsage, "is not a label: write KEY=VALUE")
		r.fails("node set n9 --weight 5", ExitRejected, "UNKNOWN_NODE")
	})
}

func TestPlacementRulesAreUpdatedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withShop()
		rules := func() fsm.PlacementRules {
			feed, _ := r.view().Changefeed("shop")
			return feed.Placement
		}
		require.Contains(t, r.must("changefeed update shop --require zone=a").stderr, "no node that takes work has the labels zone=a")
		r.must("node set n1 --label zone=a")
		require.Empty(t, r.must("changefeed update shop --spread-by rack --request-id x").stderr)
		require.Equal(t, fsm.PlacementRules{Require: "zone=a", SpreadBy: "rack"}, rules())
		require.Regexp(t, `requires +zone=a\nspread by +rack\n`, r.must("changefeed get shop").stdout)
		require.Contains(t, r.must("changefeed list").stdout, "requires zone=a; spread by rack")
		r.fails("operator add 1 --to n2", ExitRejected, "weir node set n2 --label zone=a")

		r.must("changefeed update shop --require=")
		require.Contains(t, r.must("changefeed update shop --spread-by rack --request-id x").stderr, "already applied")
		require.Equal(t, fsm.PlacementRules{SpreadBy: "rack"}, rules())
		r.must("changefeed update shop --spread-by=")
		require.Zero(t, rules())

		r.fails("changefeed update shop --require zone=a --sync-point-every 5", ExitUsage, "second command")
		r.fails("changefeed update shop --spread-by zone=a", ExitUsage, "is not the key of a label")
		r.fails("changefeed update other --require zone=a", ExitRejected, "UNKNOWN_CHANGEFEED")
	})
}

func TestAChangefeedIsCreatedWithItsRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t).withShop()
		r.apply(&fsm.StartDrain{Node: "n1"}) // the test has no agents, so the command must plan by itself
		r.apply(&fsm.StartDrain{Node: "n2"})
		got := r.must("changefeed create new --sink sqlite:" + t.TempDir() + "/db --source wal2json:" + logFile(t) +
			" --table accounts --require zone=a --spread-by rack")
		require.Contains(t, got.stderr, "LABELS_MISSING")
		feed, _ := r.view().Changefeed("new")
		require.Equal(t, fsm.PlacementRules{Require: "zone=a", SpreadBy: "rack"}, feed.Placement)
	})
}

func TestADrainNamesThePinOrLabelThatBlocksIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withShop()
		r.must("dispatcher pin 1 n1")
		require.Regexp(t, `pinned to +n1\n`, r.must("dispatcher get 1").stdout)
		require.Regexp(t, `PINNED TO\n1 .* n1\n2 .* -\n`, r.must("dispatcher list").stdout)
		r.fails("operator add 1 --to n2", ExitRejected, "weir dispatcher unpin 1")
		r.must("operator add 1 --to n1")
		r.settle()
		r.must("node drain n1")
		require.Contains(t, r.must("node get n1").stdout, "dispatcher 1 is pinned to node n1, which is being drained")
		require.Contains(t, r.run("cluster concerns").stdout, "DRAIN_BLOCKED")

		r.must("dispatcher unpin 1")
		require.NotContains(t, r.run("cluster concerns").stdout, "DRAIN_BLOCKED")
		r.must("changefeed update shop --require zone=a")
		require.Contains(t, r.must("node get n1").stdout, "waits for another node with the labels zone=a, which changefeed shop requires")
		require.Contains(t, r.run("cluster concerns").stdout, "DRAIN_BLOCKED")
	})
}

func TestFenceOffersADrainAndOnlyAnEndedNodeIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t).withShop()
		node := func(name fsm.NodeName) fsm.Node {
			n, _ := r.view().Node(name)
			return n
		}
		require.Contains(t, r.must("node fence n1").stdout, "may register again and get work; to prevent that, run: weir node drain n1")
		r.fails("node fence n1 --drain", ExitRejected, "NODE_FENCED")
		require.False(t, node("n1").Draining)
		r.must("dispatcher pin 1 n2")
		for range 2 {
			require.Contains(t, r.must("node fence n2 --drain --request-id x").stdout, "gets no work until: weir node clear n2")
		}
		require.True(t, node("n2").Draining)

		r.fails("node remove n2", ExitRejected, "NODE_LIVE")
		time.Sleep(time.Minute) // the leader expires the node
		r.must("node remove n2 --dry-run")
		require.Equal(t, "node n2 is removed, and 1 pin to it\n", r.must("node remove n2").stdout)
		require.NotContains(t, r.must("node list").stdout, "n2")
	})
}

func TestAnAgentDeclaresItsLabelsAndWeight(t *testing.T) {
	const (
		agent    = "agent --node n1 --data /d --servers h:1"
		server   = "server --plaintext --id s1 --data /d --peer s1=h:11=h:1"
		settings = " --label zone=a,disk=ssd --weight 200"
	)
	start := func(line string) result { return runIn(t.Context(), shop(), strings.Fields(line)...) }
	want := map[string]string{"disk": "ssd", "zone": "a"}
	alone, embedded := start(agent+settings).agent, start(server+" --agent"+settings).server.Agent
	require.Equal(t, want, alone.Labels)
	require.Equal(t, want, embedded.Labels)
	require.Equal(t, []uint32{200, 200}, []uint32{alone.Weight, embedded.Weight})
	for _, line := range []string{agent + " --label zone", agent + " --weight 10001", server + settings} {
		require.Equal(t, ExitUsage, start(line).code, line)
	}
}
