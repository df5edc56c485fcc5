//go:build full

package explore

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// change is a bug seeded in the state machine. In new, ENABLED stands for the condition that this bug is the selected one.
type change struct {
	id, file, old, new string
	// world is the world that exposes the bug, and rule the expected violation.
	world, rule string
}

func changes() []change {
	return []change{
		{ // A range counts as free while a removal holds it.
			id: "held-range-free", file: "read.go", world: "drop and add again", rule: "one writer per key",
			old: "if !ok || holder == row.ID {",
			new: "if !ok || holder == row.ID || ENABLED {",
		},
		{ // The position of a counted "waiting" report ends with its placement.
			id: "position-forgotten", file: "watermark.go", world: "barrier of listed tables", rule: "positions never go back",
			old: "return row.Position.Max(feed.Watermark)",
			new: "if ENABLED {\nreturn feed.Watermark\n}\nreturn row.Position.Max(feed.Watermark)",
		},
		{ // The reports of a permission's holder are ignored while it stops.
			id: "stopping-holder-ignored", file: "barrier_report.go", world: "barrier of unknown outcome", rule: "work in progress can finish",
			old: "return d.answerHolder(row, r.BarrierReport)",
			new: "if ENABLED && row.Phase != Running {\nreturn ReportInert\n}\nreturn d.answerHolder(row, r.BarrierReport)",
		},
		{ // A table that a barrier adds starts after everything at the barrier's ts.
			id: "added-table-starts-late", file: "barrier_effects.go", world: "schema change and sync point at one ts",
			rule: "a table added by a barrier starts at that barrier",
			old:  "notes = append(notes, s.addIfFree(feed, spec, b.Key.At, x)...)",
			new:  "at := b.Key.At\nif ENABLED {\nat = At(at.TS)\n}\nnotes = append(notes, s.addIfFree(feed, spec, at, x)...)",
		},
		{ // The first participant to arrive gets the write permission.
			id: "granted-early", file: "barrier.go", world: "barrier of listed tables",
			rule: "a barrier is written only after all dispatchers reach it",
			old:  "case b.Status == BarrierCollecting && sum.behind == 0:",
			new:  "case b.Status == BarrierCollecting && (sum.behind == 0 || ENABLED):",
		},
		{ // A restored cluster places work at once.
			id: "no-hold", file: "generation.go", world: "restore twice", rule: "one writer per key",
			old: "s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS",
			new: "if !ENABLED {\ns.meta.HoldUntilMS = s.meta.TimeMS + HoldMS\n}",
		},
		{ // A restored cluster continues the backup's sequence of incarnations.
			id: "incarnations-reused", file: "generation.go", world: "restore twice", rule: "no number is issued in two generations",
			old: "s.meta.LastIncarnation = Incarnation(token(m.Generation, 0))",
			new: "if !ENABLED || m.Why == GenerationBootstrap {\ns.meta.LastIncarnation = Incarnation(token(m.Generation, 0))\n}",
		},
		{ // A fatal error of one shard fails its whole group.
			id: "shard-fails-group", file: "placement.go", world: "two shards", rule: "shards are independent",
			old: "ok && !feed.IsGroup() &&",
			new: "ok && (!feed.IsGroup() || ENABLED) &&",
		},
		{ // An expiry ignores the node's last tick.
			id: "no-compare-and-set", file: "node.go", world: "leases and registrations", rule: "stale input changes nothing",
			old: "if n.LastTick != m.ExpectTick {",
			new: "if n.LastTick != m.ExpectTick && !ENABLED {",
		},
		{ // The leader does not wait for the in-flight writes of a process that has exited.
			id: "no-exit-wait", file: "exit.go", world: "exits with a sink that checks no tokens", rule: "one writer per key",
			old: "e.WaitedMS < want {",
			new: "e.WaitedMS < want && !ENABLED {",
		},
	}
}

// Each seeded state machine bug must produce the expected violation and a script. The state machine's own invariants, which
// would catch some of them first, are disabled.
func TestHazard_SeededStateMachineBugsAreFound(t *testing.T) {
	binary := brokenExplorer(t)
	for _, c := range changes() {
		t.Run(c.id, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), binary, "-only", c.world, "-most", "2000000")
			cmd.Env = append(os.Environ(), "WEIR_MUTANT="+c.id)
			out, err := cmd.CombinedOutput()
			require.Error(t, err, "%s", out)
			require.Contains(t, string(out), c.rule)
			require.Regexp(t, `\nregister (shop/)?n1\b`, string(out))
		})
	}
}

// brokenExplorer builds the model checker with all seeded bugs. WEIR_MUTANT selects the active one.
func brokenExplorer(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	fsmDir, err := filepath.Abs(filepath.Join("..", "..", "..", "fsm"))
	require.NoError(t, err)
	replace := map[string]string{}
	put := func(file, text string) {
		path := filepath.Join(dir, file)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		replace[filepath.Join(fsmDir, file)] = path
	}
	texts := map[string]string{}
	for _, c := range changes() {
		if texts[c.file] == "" {
			source, err := os.ReadFile(filepath.Join(fsmDir, c.file))
			require.NoError(t, err)
			texts[c.file] = string(source)
		}
		require.Equal(t, 1, strings.Count(texts[c.file], c.old), "%s: %s must occur once in %s", c.id, c.old, c.file)
		seeded := strings.ReplaceAll(c.new, "ENABLED", `(mutant == "`+c.id+`")`)
		texts[c.file] = strings.Replace(texts[c.file], c.old, seeded, 1)
	}
	for file, text := range texts {
		put(file, text)
	}
	source, err := os.ReadFile(filepath.Join(fsmDir, "invariant.go"))
	require.NoError(t, err)
	const barriers = "\t\td.checkBarriers(),\n"
	require.Equal(t, 1, strings.Count(string(source), barriers))
	put("invariant.go", strings.Replace(string(source), barriers, "", 1))
	put("mutant.go", "package fsm\n\nimport \"os\"\n\nvar mutant = os.Getenv(\"WEIR_MUTANT\")\n")

	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	require.NoError(t, err)
	overlayFile, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "explore")
	require.NoError(t, os.WriteFile(overlayFile, overlay, 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlayFile, "-o", binary, "./cmd/explore").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}
