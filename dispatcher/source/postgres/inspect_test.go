//go:build full

package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func (s *server) inspect(r inspection.Request) inspection.Report {
	s.t.Helper()
	r.Source, r.Slot = s.uri, SlotName("cluster", "feed")
	reports, err := Inspect(s.t.Context(), s.uri, []inspection.Request{r}, func(context.Context) error { return nil })
	require.NoError(s.t, err)
	return reports[0]
}

// problems lists the reason codes of the findings that need action.
func problems(r inspection.Report) string {
	var reasons []string
	for _, f := range r.Findings {
		if f.NeedsAction {
			reasons = append(reasons, f.Reason)
		}
	}
	return strings.Join(reasons, " ")
}

func TestInspectionFindsEveryChangeToWeirsObjects(t *testing.T) {
	for _, c := range []struct{ statement, want string }{
		{"SELECT", ""},
		{"SELECT pg_drop_replication_slot('NAME')", "SLOT_LOST"},
		{"DROP PUBLICATION NAME", "PUBLICATION_LOST"},
		{"ALTER PUBLICATION NAME SET (publish = 'insert, update, delete')", "PUBLICATION_LOST"},
		{"ALTER PUBLICATION NAME SET TABLE t WHERE (id > 5)", "PUBLICATION_ALTERED"},
		{"ALTER PUBLICATION NAME SET TABLE t (id)", "PUBLICATION_ALTERED"},
		{"ALTER EVENT TRIGGER weir_tables DISABLE", "NO_EVENT_TRIGGER"},
		{"DROP EVENT TRIGGER weir_tables_drop; ALTER PUBLICATION NAME DROP TABLE t", "PUBLICATION_ALTERED NO_EVENT_TRIGGER"},
		// The event triggers log these, so a barrier copies or drops the table.
		{"ALTER PUBLICATION NAME DROP TABLE t", ""},
		{"DROP TABLE t", ""},
		{"DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY)", ""},
	} {
		t.Run(c.statement, func(t *testing.T) {
			s := newServer(t)
			s.exec("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE awaits_copy (id int PRIMARY KEY)")
			start := s.beginTracked("t")
			s.exec(strings.ReplaceAll(c.statement, "NAME", SlotName("cluster", "feed")))
			report := s.inspect(inspection.Request{Running: true, Watermark: start, Streaming: []fsm.TableRef{{Schema: "public", Name: "t"}}})
			require.Equal(t, c.want, problems(report))
		})
	}
}

func TestInspectionJudgesTheAnchorByTheWatermark(t *testing.T) {
	s := newServer(t)
	copyStart := copyFrom(8)
	require.Empty(t, s.inspect(inspection.Request{Running: true, Watermark: copyStart}).Findings, "the first dispatcher creates the anchor")
	start := s.beginTracked()
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	s.exec("SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE database = current_database()")
	first := s.inspect(inspection.Request{Running: true, Watermark: start, KnownAnchor: start.TS - 1})
	require.Empty(t, problems(first), "the trigger may have advanced the anchor to a newer watermark")
	require.Equal(t, "SLOT_LOST", problems(s.inspect(inspection.Request{Running: true, Watermark: start, KnownAnchor: first.Anchor})))
}

func TestInspectionWarnsBeforeTheSlotIsInvalidated(t *testing.T) {
	own, err := database.Start(t.Context(), database.Logical) // the settings and checkpoints would affect other tests
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, own.Stop()) })
	d, err := own.Create(t.Context(), "retention")
	require.NoError(t, err)
	s := serverAt(t, d)
	paused := inspection.Request{Watermark: s.beginTracked()}
	require.Nil(t, s.inspect(paused).SafeBytes)

	s.exec("ALTER SYSTEM SET max_slot_wal_keep_size = '64MB'", "ALTER SYSTEM SET max_wal_size = '1GB'", "SELECT pg_reload_conf()")
	var stages []string
	for report := s.inspect(paused); report.WALStatus != slotLost; report = s.inspect(paused) {
		stage := "quiet"
		for _, f := range report.Findings {
			if f.Reason == inspection.ReasonSlotAtRisk {
				stage = map[bool]string{false: "warning", true: "action"}[f.NeedsAction]
			}
		}
		if len(stages) == 0 || stages[len(stages)-1] != stage {
			stages = append(stages, stage)
		}
		require.Less(t, report.RetainedBytes, int64(256<<20))
		s.exec("SELECT pg_logical_emit_message(false, 'filler', '')", "SELECT pg_switch_wal()")
		if stage == "action" {
			s.exec("CHECKPOINT")
		}
	}
	require.Equal(t, []string{"quiet", "warning", "action"}, stages)
	require.Equal(t, "SLOT_LOST", problems(s.inspect(paused)))
}

func TestARestoredPublicationCausesOneCopyOfTheTablesThatItWithheld(t *testing.T) {
	for _, c := range []struct{ options, alter, restore, want string }{
		{"", "SET (publish = 'insert')", "SET (publish = 'insert, update, delete, truncate')", "t>t copy; u>u copy"},
		{"ddl=recopy", "DROP TABLE t", "ADD TABLE t", "t>t copy"},
		{"ddl=recopy", "SET TABLE t, u WHERE (id > 5)", "SET TABLE t, u", "u>u copy"},
	} {
		t.Run(c.alter, func(t *testing.T) {
			s, publication := newServer(t), "ALTER PUBLICATION "+SlotName("cluster", "feed")+" "
			if c.options != "" {
				require.NoError(t, Uninstall(t.Context(), s.uri))
				s.uri += map[bool]string{false: "?", true: "&"}[strings.Contains(s.uri, "?")] + c.options
			}
			s.exec("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY)")
			request := inspection.Request{Running: true, Watermark: s.beginTracked("t", "u"), Streaming: []fsm.TableRef{{Name: "t"}, {Name: "u"}}}
			s.exec(publication + c.alter)
			require.NotEmpty(t, problems(s.inspect(request)))
			s.exec(publication + c.restore)
			for range 2 {
				require.Empty(t, problems(s.inspect(request)))
			}

			end, err := Now(t.Context(), s.uri)
			require.NoError(t, err)
			s.exec("INSERT INTO t VALUES (1)")
			trigger := s.openTracked("", request.Watermark)
			var barriers []string
			for at := request.Watermark; at.Less(end); {
				tx, err := trigger.Next(t.Context())
				require.NoError(t, err)
				if tx.Event != nil {
					barriers = append(barriers, describeSteps(tx.Event.Change.Steps))
				}
				at = tx.Position
			}
			require.Equal(t, []string{c.want}, barriers)
		})
	}
}

// A sync point can hold the watermark at any byte, so every position around a commit record is tried.
func TestAnIdleAnchorPassesExactlyTheTransactionsBelowTheWatermark(t *testing.T) {
	s, slot := newServer(t), SlotName("cluster", "feed")
	s.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r := s.openTracked("t", s.beginTracked("t"))
	s.exec("INSERT INTO t VALUES (1)")
	r.until("upsert 1")
	commit := r.seen[len(r.seen)-1].Position
	progress, err := r.Next(t.Context())
	require.NoError(t, err)
	pending := func() (pending bool) {
		require.NoError(t, s.db.QueryRowContext(t.Context(), fmt.Sprintf("SELECT EXISTS (SELECT FROM "+
			"pg_logical_slot_peek_binary_changes('%s', NULL, NULL, 'proto_version', '1', 'publication_names', '%[1]s'))", slot)).Scan(&pending))
		return pending
	}

	s.inspect(inspection.Request{Running: true, Watermark: progress.Position})
	require.True(t, pending(), "the anchor of a busy changefeed is left to its trigger")
	for ts := commit.TS - 2*commitOffset; ts <= commit.TS; ts++ {
		s.inspect(inspection.Request{Idle: true, Watermark: changelog.RowsAt(ts)})
		require.True(t, pending(), "at %d, for a transaction at %v", ts, commit)
	}
	s.inspect(inspection.Request{Idle: true, Watermark: progress.Position})
	require.False(t, pending())

	s.exec("INSERT INTO t VALUES (2)")
	require.NoError(t, r.Close()) // the next reader needs a new stream
	r.Reader = closedReader{}
	resumed := s.openTracked("t", progress.Position)
	resumed.until("upsert 2")
	require.Equal(t, []string{"upsert 2"}, resumed.lines())
}
