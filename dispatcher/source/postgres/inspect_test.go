package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/inspection"
	"github.com/weir-project/weir/jepsen/database"
)

func (s *server) inspect(r inspection.Request) inspection.Report {
	s.t.Helper()
	r.Source, r.Slot = s.uri, SlotName("cluster", "feed")
	reports, err := Inspect(s.t.Context(), s.uri, []inspection.Request{r})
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
