package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
)

// applyLine returns the command that applies a file with the given text.
func applyLine(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "group.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return "group apply -f " + path
}

func TestApplyMakesAGroupMatchItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		first := applyLine(t, "name: g\nprotected: true\nshards: [a, b]\n")
		created := "~ protected: (default) -> true\n+ shard a\n+ shard b\ngroup g "
		require.Equal(t, created+"would be created; nothing was changed\n", r.must(first+" --dry-run").stdout)
		require.Equal(t, created+"is created\n", r.must(first).stdout)
		require.Equal(t, "group g is unchanged\n", r.must(first+" --drop").stdout)

		second := applyLine(t, "name: g\nmax_failing_shards: 0\nshards: [b, c]\n")
		settings := "~ max_failing_shards: (default) -> 0\n~ protected: true -> (default)\n+ shard c\n"
		require.Equal(t, settings+"- shard a\ngroup g would be updated; nothing was changed\n", r.must(second+" --drop --dry-run").stdout)
		require.Equal(t, settings+"keeping 1 shard that the file does not list (a); --drop removes such shards\ngroup g is updated\n", r.must(second).stdout)
		require.Equal(t, "- shard a\ngroup g is updated\n", r.must(second+" --drop").stdout)

		r.must(applyLine(t, "name: g\nshards: []\n"))
		r.must(applyLine(t, "name: g\n"))
		r.fails(applyLine(t, "name: g\nshards:\n")+" --drop", ExitUsage, "--drop needs a list of shards")
		r.fails(applyLine(t, "name: g\ncount: 2\n"), ExitRejected, "has named shards")
		require.Equal(t, "name: g\nshards:\n  - b\n  - c\n", r.must("group get g --export").stdout)
	})
}

func TestTheIntervalOfCheckpointsIsSetByFlagAndByFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		const plain = "name: g\ncount: 2\n"
		requireExport := func(interval string) { require.Equal(t, plain+interval, r.must("group get g --export").stdout) }
		r.must("group create g --shards 2 --checkpoint-every 10s")
		requireExport("checkpoint_every: 10s\n")
		r.must("group update g --checkpoint-every 30s")
		r.must(applyLine(t, plain))
		requireExport("checkpoint_every: 30s\n")
		require.Contains(t, r.must(applyLine(t, plain+"checkpoint_every: 5s\n")).stdout, "~ checkpoint_every: 30s -> 5s\n")
		requireExport("checkpoint_every: 5s\n")
		r.fails(applyLine(t, plain+"checkpoint_every: 10ms\n"), ExitUsage, "from 1s to 24h")
		r.must("group update g --checkpoint-every 0")
		requireExport("")
	})
}

func TestAnExportAppliesWithoutADifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		r.must("group create named --named --require zone=1 --spread-by rack --max-shards-per-worker 9 --max-failing-shards 0 --protect")
		r.must("group add named null 007 1e3 no a,b [x] #1 ~ größe “q” O’Brien a;b")
		r.must(applyLine(t, `{"name": "named", "protected": true, "shards": ["\u00a0a", "a b", "\udb40\udc01", "\ud842\udfb7\/"]}`))
		r.must("group update named --require zone=1 --spread-by rack --max-shards-per-worker 9 --max-failing-shards 0")
		r.must("group create empty --named")
		r.must("group create counted --shards 4")
		r.apply(&fsm.RegisterNode{Node: "counted/w", Group: "counted", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
		r.must(applyLine(t, "name: counted\ncount: 4\nauto_resize: {min: 2, max: 8, split_load: 100}\n"))
		require.Contains(t, r.must("group get counted").stdout, "from 2 to 8 shards")
		for _, name := range []string{"named", "empty", "counted"} {
			for _, format := range []string{"", " -o json"} {
				text := r.must("group get " + name + " --export" + format).stdout
				for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
					require.Equal(t, "group "+name+" is unchanged\n", r.must(applyLine(t, saved)+" --drop").stdout, saved)
				}
			}
		}
		require.Contains(t, r.must(applyLine(t, "name: counted\ncount: 8\n")).stdout, "~ count: 4 -> 8\n~ auto_resize: min=2")
		require.Equal(t, "name: counted\ncount: 8\n", r.must("group get counted --export").stdout)
	})
}

func TestApplyRejectsAFileThatItCouldMisread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		for text, message := range map[string]string{
			"":                                    "names no group",
			"name: g\nshard: [a]\n":               "group.yaml:2: the key shard is unknown",
			"name: g\nshards: a\n":                "group.yaml:2: shards is not a list",
			"name: g\nshards: [a, null]\n":        "group.yaml:2: shards has a value that is empty or null",
			"name: g\nshards: [a]\nshards: [b]\n": "already set in line 2",
			"name: g\ncount: 2\nshards: [a]\n":    "both count and shards",
			"name: g\n---\nname: h\n":             "a file of its own",
			"name: g\nshards:\n  - a\n   - b\n":   `:3: the value "a - b" continues on the next line`,
			"name: g\nshards: [\n  a\n  b]\n":     `:3: the value "a b" continues on the next line`,
			"name: g\nshards: [a b, c]\n":         `:2: "a b" looks like a part of a list`,
			"name: g\nshards:\n- a,\n- b\n":       `:3: "a," looks like a part of a list`,
			"name: g\nshards: [a, “b”]\n":         ":2: “b” has typographic quotes",
			"name: g\nshards: [a, \u200bb]\n":     ":2: this line has the invisible character U+200B",
			"count: 1\nname: a b\n":               `:2: group "a b"`,
			"name: g\ncount: 064\n":               `:2: count: "064" is not a decimal integer`,
			"name: g\nmax_failing_shards: 0.1\n":  `"0.1" is not a decimal integer`,
			"name: g\nauto_resize: {max: 1.024}":  `"1.024" is not a decimal integer`,
			"name: g\nrequire: {zone:a}\n":        ":2: zone:a has a value that is empty",
			"name: g\nprotected: maybe\n":         "neither true nor false",
		} {
			r.fails(applyLine(t, text), ExitUsage, message)
		}
		require.Contains(t, r.must("group list").stdout, "no groups")
	})
}

func TestATeamDeclaresItsShardsAndAWorkerOnlyAdds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set max_dispatchers=16")
		team, worker := c.rigOf(t, "ann.group-operator:g"), c.rigOf(t, "g.worker")
		team.must(applyLine(t, "name: g\nshards: [a, b]\n"))
		require.Contains(t, team.run(applyLine(t, "name: g\nshards: [a, b, c, d, e]\n")).stderr, "a quarter of max_dispatchers")
		worker.must(applyLine(t, "name: g\nshards: [c]\n"))
		require.Contains(t, worker.run(applyLine(t, "name: g\nshards: []\n")+" --drop").stderr, "may add shards, but not drop them")
		require.Contains(t, team.must(applyLine(t, "name: g\nshards: [c]\n")+" --drop").stdout, "- shard a\n- shard b\n")

		c.must("group create other --named")
		api, err := worker.connect(client.Config{Addresses: c.Addresses()})
		require.NoError(t, err)
		defer api.Close()
		_, err = api.SetShards(t.Context(), "other", []string{"a"})
		require.Equal(t, "PERMISSION_DENIED", client.Reason(err))
	})
}

func TestEndingAPauseOrResumingOneShardLeavesTheOthersParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newClusterRig(t)
		r.must("group create g --shards 4")
		r.must("group park g 1 2 3")
		r.must("group pause g")
		require.Contains(t, r.must("group resume g 1").stderr, "still paused")
		require.Contains(t, r.must("group resume g").stdout, "still parked: 2")
		r.must("group resume g")
		r.must("group resume g --failed")
		require.Contains(t, r.must("group get g").stdout, "2 parked")
		r.must("group resume g 2")
		require.Contains(t, r.must("group get g").stdout, "1 parked")
	})
}
