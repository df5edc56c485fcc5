package cli

import (
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
)

var replicationWords = regexp.MustCompile(`(?i)\b(changefeed|dispatcher)s?\b`)

// requireNoReplicationWords runs commands, which must succeed, and checks their text.
func (r *rig) requireNoReplicationWords(lines ...string) {
	r.t.Helper()
	for _, line := range lines {
		got := r.must(line)
		require.NotRegexp(r.t, replicationWords, got.stdout+got.stderr, line)
	}
}

// withOnlyAGroup creates the group g with the shards acme and beta, and its workers g/w1 and g/w2.
func (r *rig) withOnlyAGroup() *rig {
	r.t.Helper()
	r.requireNoReplicationWords("group create g --named", "group add g acme beta")
	for _, name := range []fsm.NodeName{"g/w1", "g/w2"} {
		r.apply(&fsm.RegisterNode{Node: name, Group: "g", Address: "host:1", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	return r
}

func TestAClusterWithoutChangefeedsDoesNotSpeakOfThem(t *testing.T) {
	everywhere := []string{
		"status", "cluster status", "cluster concerns", "events", "group list", "node list", "node list --groups", "operator list --groups",
		"operator list --groups --finished", "log replay",
	}
	t.Run("cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newClusterRig(t)
			r.requireNoReplicationWords(append(everywhere, "cluster plan")...)
			r.withOnlyAGroup().requireNoReplicationWords(append(everywhere, "cluster plan")...)
		})
	})
	t.Run("scripted", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newScriptedRig(t).withOnlyAGroup()
			for _, change := range []string{
				"operator add g/acme --to g/w1", "operator add g/beta --to g/w1", "group move g acme --to w2", "group pin g acme w2",
				"group unpin g acme", "node drain g/w1", "group park g beta", "group resume g beta", "group pause g", "group resume g",
				"node clear g/w1", "node fence g/w2", "group drop g beta",
			} {
				r.requireNoReplicationWords(change)
				for op := range r.view().Operators() {
					r.requireNoReplicationWords("operator get "+op.ID.String(), "operator explain "+op.ID.String())
				}
				r.requireNoReplicationWords(everywhere...)
				r.settle()
				r.requireNoReplicationWords("group get g", "group shards g", "group explain g acme", "group history g acme", "group history g",
					"group owner g --key acme", "node get g/w1", "node list --group g")
			}
			r.requireNoReplicationWords("watch --groups --after 1 --until "+call.Number(r.appliedIndex()), "group remove g")
		})
	})
}

func TestTheHistoryOfAShardSaysWhoStoppedItAndWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t).withOnlyAGroup()
		place := &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "g/w1"}
		for _, step := range []struct {
			by      string
			command fsm.Command
			want    string
		}{
			{"", place, `now +g/w1`},
			{"ann", &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, From: "g/w1", To: "g/w2"}, `g/w1 +\d+ +it was moved to worker g/w2 by ann\n`},
			{"bob", &fsm.ChangeShards{Group: "g", Park: []string{"acme"}}, `g/w2 +\d+ +it was parked by bob\n`},
			{"", &fsm.ResumeGroup{Name: "g", Shards: []string{"acme"}}, `it was parked by bob\n`},
			{"", place, `now +g/w1`},
			{"eve", &fsm.PauseGroup{Name: "g"}, `g/w1 +\d+ +the group was paused by eve\n`},
		} {
			verdicts, err := r.propose(t.Context(), fsm.Proposal{By: step.by, Command: step.command})
			require.NoError(t, err)
			require.True(t, verdicts[0].OK(), verdicts[0].Sentence())
			r.settle()
			require.Regexp(t, step.want, r.must("group history g acme").stdout)
		}
		api, err := r.connect(client.Config{Addresses: []string{"s1:1"}})
		require.NoError(t, err)
		defer api.Close()
		history, err := api.History(t.Context(), 1, nil)
		require.NoError(t, err)
		require.Len(t, history.GetRecords(), 3)
		for _, record := range history.GetRecords() {
			require.Positive(t, record.GetRanMs(), "the beginning of %q is known", record.GetDetail())
		}
	})
}
