package reconcile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
)

func TestTheServersStateHasOnlyCopiedTablesVerified(t *testing.T) {
	differences := func(start weirv1.Stage) []*weirv1.CatalogDifference {
		check := tableCheck{
			comparison: &comparison{
				task: &weirv1.Task{Start: &weirv1.Position{Stage: start}}, request: &weirv1.Reconciliation{},
				source: &catalog.Source{}, result: &weirv1.ReconciliationResult{},
			},
			table: &catalog.Table{}, stamp: &weirv1.TableStamp{},
			replica: catalog.Replica{Exists: true, Written: true, Identified: true, ServerDoubt: 1, CountsTruncations: true},
		}
		check.checkIdentity(t.Context())
		return check.result.GetDifferences()
	}
	require.Empty(t, differences(weirv1.Stage_STAGE_ROWS))
	found := differences(weirv1.Stage_STAGE_DDL)
	require.Len(t, found, 1)
	require.True(t, found[0].GetDegrades())
	require.Contains(t, found[0].GetNextStep(), "GRANT PROCESS")
}

func TestABlindSpotDegradesHealthWithoutFailingAWait(t *testing.T) {
	for reason, check := range map[string]tableCheck{
		"SINK_DENIED":       {table: &catalog.Table{}, replica: catalog.Replica{HidesTriggers: true}},
		"CHANGE_UNDETECTED": {table: &catalog.Table{Details: &catalog.Details{NamesObjects: true}}},
	} {
		check.comparison = &comparison{source: &catalog.Source{}, result: &weirv1.ReconciliationResult{}}
		check.checkBlindSpots()
		found := check.result.GetDifferences()
		require.Len(t, found, 1)
		require.Equal(t, reason, found[0].GetReason())
		require.True(t, found[0].GetUnselected())
	}
}
