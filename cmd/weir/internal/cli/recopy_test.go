//go:build full

package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestRecopyAddsTheTablesOfTheLostWAL(t *testing.T) {
	for flags, want := range map[string]string{
		"--table public.* --exclude keyless,filled,tmp_*": "public.a public.b public.late",
		"--table a":                                  "public.a",
		"--table a --exclude tmp_*":                  "public.a",
		"--table a --new-tables add":                 "public.a other.t public.late public.tmp_1",
		"--table a --new-tables add --exclude tmp_*": "public.a other.t public.late",
		"--table a,b --new-tables ignore":            "public.a public.b",
	} {
		t.Run(flags, func(t *testing.T) {
			r := newPostgresRig(t).withAgent()
			r.must(r.create() + " " + flags)
			r.must("changefeed pause shop")
			_, err := r.db.Exec("CREATE TABLE late (id int PRIMARY KEY); CREATE TABLE tmp_1 (id int PRIMARY KEY); " +
				"CREATE SCHEMA other; CREATE TABLE other.t (id int PRIMARY KEY); ALTER TABLE b ADD c int")
			require.NoError(t, err)
			out := r.must("changefeed resume shop --recopy -o json").stdout
			require.Equal(t, strings.Contains(want, "late"), strings.Contains(out, `"table": "public.late"`), out)
			require.Equal(t, want, r.tablesToCopy())
		})
	}
}

// tablesToCopy lists the tables of a changefeed that has just been resumed with a recopy.
func (r *postgresRig) tablesToCopy() string {
	feed, _ := r.view().Changefeed("shop")
	var names []string
	for d := range r.view().Dispatchers() {
		require.Equal(r.t, fsm.Position{TS: feed.Watermark.TS}, d.Position, "every table starts with a copy")
		if table, _ := r.view().Table(d.Table); !table.Trigger {
			names = append(names, table.Schema+"."+table.Name)
		}
	}
	return strings.Join(names, " ")
}

// A new table takes over the old name, so health would not show that the renamed table is missing.
func TestRecopyFollowsARenameInTheLostWAL(t *testing.T) {
	for flags, want := range map[string]string{
		"--table a":                     "public.a public.old_a",
		"--table a --new-tables ignore": "public.a public.old_a",
		"--table a,public.b*":           "public.a public.b public.old_a", // the rename takes b out of its pattern
	} {
		t.Run(flags, func(t *testing.T) {
			r := newPostgresRig(t).withAgent()
			r.must(r.create() + " " + flags)
			r.must("changefeed pause shop")
			_, err := r.db.Exec("ALTER TABLE a RENAME TO old_a; CREATE TABLE a (id int PRIMARY KEY); ALTER TABLE b RENAME TO old_b")
			require.NoError(t, err)
			r.expect("changefeed resume shop --recopy", ExitOK, "TABLE_ADDED: table public.old_a")
			require.Equal(t, want, r.tablesToCopy())
		})
	}
}

func TestRecopyIgnoresATableThatHadTheNameBeforeItWasAdded(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	r.must(r.create() + " --table a --new-tables add")
	_, err := r.db.Exec("ALTER TABLE b RENAME TO old_b; CREATE TABLE b (id int PRIMARY KEY)")
	require.NoError(t, err)
	r.must("table add shop --table b")
	r.must("changefeed pause shop")
	r.expect("changefeed resume shop --recopy", ExitOK, "TABLE_NOT_ADDED.*public.old_b")
	require.Equal(t, "public.a public.b", r.tablesToCopy())
}

func TestRecopyDoesNotResumeWithoutATableThatItCannotAdd(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	r.must(r.create() + " --table a --new-tables add")
	r.must("changefeed pause shop")
	r.must("policy set max_dispatchers=2")
	_, err := r.db.Exec("CREATE TABLE late (id int PRIMARY KEY)")
	require.NoError(t, err)
	r.expect("changefeed resume shop --recopy", ExitRejected, "LIMIT_REACHED")
	r.must("policy set max_dispatchers=3")
	r.expect("changefeed resume shop --recopy", ExitOK, "TABLE_ADDED: table public.late")
}

// A table cannot be added while a barrier may be creating its replica, and only the recopy ends that barrier.
func TestRecopyAddsATableWhoseBarrierWasBeingWritten(t *testing.T) {
	r := newPostgresRig(t).withAgent()
	r.must(r.create() + " --table a --new-tables add")
	_, err := r.db.Exec("CREATE TABLE late (id int PRIMARY KEY)")
	require.NoError(t, err)
	feed, _ := r.view().Changefeed("shop")
	r.must(fmt.Sprintf("operator add %d --to n1", feed.Trigger))
	r.settle()
	trigger, _ := r.view().Dispatcher(feed.Trigger)
	late := []fsm.TableSpec{{Schema: "public", Name: "late"}}
	r.apply(&fsm.ReportBarrier{Node: "n1", Incarnation: trigger.Incarnation, Reports: []fsm.BarrierReport{{
		Key:  fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: feed.Start.TS + 1, Stage: fsm.StageDDL}},
		What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{{Dispatcher: trigger.ID, Epoch: trigger.Epoch}},
		Spec: fsm.BarrierSpec{Influence: fsm.InfluenceTables, Add: late},
	}}})
	r.must("changefeed pause shop")
	r.settle()
	verdicts, err := r.propose(t.Context(), fsm.Proposal{Command: &fsm.AddTables{Changefeed: "shop", Tables: late}})
	require.NoError(t, err)
	require.Equal(t, fsm.BarrierWriting, verdicts[0].Reason)

	r.expect("changefeed resume shop --recopy", ExitOK, "TABLE_ADDED: table public.late")
	require.Equal(t, "public.a public.late", r.tablesToCopy())
}
