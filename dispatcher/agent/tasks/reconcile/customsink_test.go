package reconcile

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

func TestEachDoubtAboutACustomSinkMarksItsTableOnce(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*catalog.Source, *catalog.Table)
		marks  bool
	}{
		"clean restart":    {func(s *catalog.Source, _ *catalog.Table) { s.Incarnations = []uint64{1, 2, 3} }, false},
		"truncation":       {func(_ *catalog.Source, t *catalog.Table) { t.File = 9 }, false},
		"crash":            {func(s *catalog.Source, _ *catalog.Table) { s.Recovery, s.Incarnations = 500, []uint64{3} }, true},
		"clean snapshot":   {func(s *catalog.Source, _ *catalog.Table) { s.Incarnations = []uint64{1, 3} }, true},
		"unlogged rewrite": {func(_ *catalog.Source, t *catalog.Table) { t.File, t.Details.MayRewrite = 9, true }, true},
		"covered rewrite":  {func(_ *catalog.Source, t *catalog.Table) { t.File, t.Details.RebuiltAt = 9, 500 }, true},
		"unlogged change":  {func(_ *catalog.Source, t *catalog.Table) { t.Details.Unlogged = 1 }, true},
		"renamed label":    {func(_ *catalog.Source, t *catalog.Table) { t.Respellings = []catalog.Respelling{{Version: 1}} }, true},
	} {
		t.Run(name, func(t *testing.T) {
			table := &catalog.Table{ID: 7, File: 7, Name: fsm.TableRef{Schema: "public", Name: "t"}, Details: &catalog.Details{}}
			source := &catalog.Source{
				Pgoutput: true, Recovery: 50, Incarnations: []uint64{1, 2}, // that recovery is older than the table's copy
				Tables: []*catalog.Table{table}, ByName: map[fsm.TableRef]*catalog.Table{table.Name: table},
			}
			known := &weirv1.KnownTable{Id: 1, Table: protoOf(table.Name), Stamp: &weirv1.TableStamp{}}
			task := &weirv1.Task{
				Start:          &weirv1.Position{Ts: 100, Stage: weirv1.Stage_STAGE_ROWS},
				Reconciliation: &weirv1.Reconciliation{Known: []*weirv1.KnownTable{known}},
			}
			marks := func() bool {
				result, err := Compare(t.Context(), task, Databases{Source: func(_ context.Context, q *catalog.Query) (*catalog.Source, error) {
					q.Replicated(source)
					return source, nil
				}})
				require.NoError(t, err)
				known.Stamp = result.GetUpdates()[0].GetStamp()
				found := result.GetDifferences()
				return len(found) > 0 && found[0].GetAction() == weirv1.CatalogAction_CATALOG_ACTION_MARK
			}
			require.False(t, marks())
			c.change(source, table)
			require.Equal(t, c.marks, marks())
			require.False(t, marks(), "the user could not accept the table")
		})
	}
}
