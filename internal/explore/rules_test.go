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

// change is a bug seeded in the state machine, enabled when mutant equals its id.
type change struct {
	id, file, old, new string
	// world is the world that exposes the bug, and rule the expected violation.
	world, rule string
}

func changes() []change {
	return []change{
		{
			id: "R06", file: "read.go", world: "drop and add again", rule: "one writer per key",
			old: "	if !ok || holder == row.ID {",
			new: "	if !ok || holder == row.ID || mutant == \"R06\" { // a range is free while a removal holds it",
		},
		{
			id: "R08", file: "watermark.go", world: "event of listed tables", rule: "positions never go back",
			old: "	return row.Position.Max(feed.Watermark)",
			new: "	if mutant == \"R08\" { // a counted waiting is forgotten with its placement\n		return feed.Watermark\n	}\n" +
				"	return row.Position.Max(feed.Watermark)",
		},
		{
			id: "R13", file: "barrier_report.go", world: "event of unknown outcome", rule: "work in progress can finish",
			old: "	case BarrierReportWritten, BarrierReportNotBegun, BarrierReportUnknown:\n",
			new: "	case BarrierReportWritten, BarrierReportNotBegun, BarrierReportUnknown:\n		if mutant == \"R13\" && row.Phase != Running { // a holder that " +
				"stops is not heard\n			return ReportInert\n		}\n",
		},
		{
			id: "R16", file: "barrier_effects.go", world: "schema change and sync point at one ts",
			rule: "a table added by a barrier starts at that barrier",
			old:  "		notes = append(notes, s.addIfFree(feed, spec, b.Key.At, x)...)",
			new: "		at := b.Key.At\n		if mutant == \"R16\" { // a table that an event adds starts after everything at its ts\n" +
				"			at = At(at.TS)\n		}\n		notes = append(notes, s.addIfFree(feed, spec, at, x)...)",
		},
		{
			id: "I11", file: "barrier.go", world: "event of listed tables", rule: "a barrier is written only after all dispatchers reach it",
			old: "	case b.Status == BarrierCollecting && sum.behind == 0:",
			new: "	case b.Status == BarrierCollecting && (sum.behind == 0 || mutant == \"I11\"): // granted to whoever comes first",
		},
		{
			id: "R07 wait", file: "generation.go", world: "restore twice", rule: "one writer per key",
			old: "	s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS",
			new: "	if mutant != \"R07 wait\" { // a new life places things at once\n		s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS\n	}",
		},
		{
			id: "R07 numbers", file: "generation.go", world: "restore twice", rule: "no number is issued in two generations",
			old: "	s.meta.LastIncarnation = Incarnation(token(m.Generation, 0))",
			new: "	if mutant != \"R07 numbers\" || m.Why == GenerationBootstrap { // incarnations go on from those of the backup\n" +
				"		s.meta.LastIncarnation = Incarnation(token(m.Generation, 0))\n	}",
		},
		{
			id: "CAS", file: "node.go", world: "leases and registrations", rule: "stale input changes nothing",
			old: "	if n.LastTick != m.ExpectTick {",
			new: "	if n.LastTick != m.ExpectTick && mutant != \"CAS\" { // an expiry does not look at the last tick",
		},
		{
			id: "R09", file: "exit.go", world: "exits with a sink that checks no tokens", rule: "one writer per key",
			old: "e.WaitedMS < want {",
			new: "e.WaitedMS < want && mutant != \"R09\" { // nobody waits for what an ended process has sent",
		},
	}
}

// Each seeded state machine bug must produce the expected violation and a script. The state machine's own invariants, which
// would catch some of them first, are disabled.
func TestHazard_SeededStateMachineBugsAreFound(t *testing.T) {
	if testing.Short() || raceDetector {
		t.Skip("rebuilds and runs the model checker: run without -short and -race")
	}
	binary := brokenExplorer(t)
	for _, c := range changes() {
		t.Run(c.id, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), binary, "-only", c.world, "-most", "2000000")
			cmd.Env = append(os.Environ(), "WEIR_MUTANT="+c.id)
			out, err := cmd.CombinedOutput()
			require.Error(t, err, "%s", out)
			require.Contains(t, string(out), c.rule)
			require.Contains(t, string(out), "\nregister n1\n")
		})
	}
}

// brokenExplorer builds the model checker with all seeded bugs. WEIR_MUTANT selects the active one.
func brokenExplorer(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	fsmDir, err := filepath.Abs(filepath.Join("..", "..", "fsm"))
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
		texts[c.file] = strings.Replace(texts[c.file], c.old, c.new, 1)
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
