package report_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/report"
	"github.com/weir-project/weir/jepsen/internal/run"
)

// save writes a run directory as a real run does.
func save(t testing.TB, r *report.Run) (dir string) {
	t.Helper()
	dir = t.TempDir()
	document := func(name string, value any) {
		raw, err := json.Marshal(value)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), raw, 0o600))
	}
	document(run.SummaryFile, r.Summary)
	document("run.json", r.Setting)
	document("operators.json", r.Operators)
	lines(t, dir, "history.jsonl", r.Operations)
	lines(t, dir, "faults.jsonl", r.Faults)
	lines(t, dir, "states.jsonl", r.States)
	lines(t, dir, "owners.jsonl", r.Tenancies)
	ledgers := map[string][]evidence.Line{}
	for _, e := range r.Agents.Edges {
		ledgers[e.Node] = append(ledgers[e.Node], evidence.Line{
			Event: "gate", At: e.NoticedAt, Node: e.Node, Incarnation: e.Incarnation, Opening: e.Opening, Edge: e.Kind, NoticedAt: e.NoticedAt,
			Deadline: e.Deadline, Reason: e.Reason,
		})
	}
	for i := range r.Agents.Calls {
		c := &r.Agents.Calls[i]
		l := evidence.Line{
			Event: "attempt", At: c.Begun, Node: c.Node, Incarnation: c.Incarnation, Opening: c.Opening, Call: c.Kind, Dispatcher: c.Dispatcher,
			Epoch: c.Epoch.String(), Claim: c.Claim, Sink: c.Sink, Table: c.Table, From: c.Span.From, To: c.Span.To, Begun: c.Begun,
		}
		ledgers[c.Node] = append(ledgers[c.Node], l)
		l.Event, l.At, l.Allowed, l.Returned, l.Outcome = "outcome", c.Returned, c.Allowed, c.Returned, c.Outcome
		ledgers[c.Node] = append(ledgers[c.Node], l)
	}
	for node, ledger := range ledgers {
		lines(t, dir, node+".ledger.jsonl", ledger)
	}
	return dir
}

func lines[T any](t testing.TB, dir, name string, list []T) {
	t.Helper()
	file, err := os.Create(filepath.Join(dir, name))
	require.NoError(t, err)
	for _, one := range list {
		require.NoError(t, json.NewEncoder(file).Encode(one))
	}
	require.NoError(t, file.Close())
}
