package cli

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestChangesAndOverviewCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		r.apply(&fsm.CreateChangefeed{Name: "shop", Source: "wal2json:x", Sink: "sqlite:y", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "t\x1b"}}})
		r.apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
		created := r.appliedIndex()
		r.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"})
		require.Equal(t, ExitRejected, r.run("operator add 1 --to n1").code)
		r.settle()
		r.apply(&fsm.FenceNode{Node: "n1", Why: "test"})
		past := fmt.Sprintf("--after %d --until %d", created, r.appliedIndex())

		for line, want := range map[string]string{
			"watch " + past: `^8  updated dispatcher 1 \(shop t\\x1b \[-inf, \+inf\)\): starting, on n1, epoch 7.2\n` +
				`8  created operator 7.1: add of dispatcher 1, to n1, running\n10  updated dispatcher 1 .*running.*\n` +
				`10  deleted operator 7.1: .*done.*\n11  updated node n1: fenced, incarnation 7.1\n$`,
			"watch --kind node,barrier -o json " + past: `^{"index":11,"type":"updated","kind":"node","node":{"name":"n1",.*}}\n$`,
			"watch --operator 7.1 --after 7 --until 8":  `^8 .*\n8 .*\n$`,

			"log list --dispatcher 1 --limit 2": `^9  admit-operator op=add dispatcher=1 to=n1: OPERATOR_EXISTS\n9  tick.*\n` +
				`10  report-placements .*: ACCEPTED\n10  tick.*\n    updated dispatcher 1 .*\n    deleted operator 7.1.*\n$`,
			"log list --dispatcher 1 --limit 0": `(?s)^\d+  create-changefeed .*\n8  admit-operator .*\n9  admit-operator .*\n10  report-placements `,
			"log list --from 11 -o json":        `(?s)"index": 11,.*"kind": "fence-node".*"accepted": true.*"change_count": 1.*"more": false`,
			"log list --node n9":                `^no entries match\n$`,

			"dispatcher owners":                   `\nshop +t\\x1b +\[-inf, \+inf\) +1 +running +n1 +-\nshop +\(trigger\) `,
			"dispatcher owners --at 8":            ` 1 +starting +n1 +7.1\n`,
			"dispatcher owners --limit 1 -o json": `(?s)"at_index": 11,.*"more": true,.*"dispatcher": 1,`,

			"cluster concerns":         `(?s)Warning: \w+ n1 .*\[NODE_FENCED\]\n  Cause: .*[Tt]est.*\n  Next step: `,
			"cluster concerns -o json": `(?s)"severity": "warning",.*"node": "n1",`,
		} {
			require.Regexp(t, want, r.must(line).stdout, line)
		}
		for line, want := range map[string]int{"watch --after 5 --generation 6": ExitRejected, "watch --kind table": ExitUsage} {
			require.Equal(t, want, r.run(line).code, line)
		}
		require.True(t, strings.HasPrefix(r.must("watch "+past).stderr, "weir: watching the changes after entry 7"))
	})
}
