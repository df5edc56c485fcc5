package reconciler

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
)

func inDoubt(version uint64) *weirv1.CatalogDifference {
	return &weirv1.CatalogDifference{
		Action: weirv1.CatalogAction_CATALOG_ACTION_VERIFY, TableId: 1, Reason: inspection.ReasonUnverified, Version: version,
		Certain: true, Degrades: true,
	}
}

func TestADoubtDegradesHealthAtOnce(t *testing.T) {
	r := newRounds()
	require.False(t, r.judge(inDoubt(1), 10, 20))
	require.Len(t, r.findings(), 1)
	require.False(t, r.findings()[0].NeedsAction)

	duringABarrier := inDoubt(1)
	duringABarrier.Certain, duringABarrier.Degrades = false, false
	r.judge(duringABarrier, 20, 30)
	require.Len(t, r.findings(), 1, "a round that cannot tell does not end the report")
	r = newRounds()
	r.judge(duringABarrier, 20, 30)
	r.judge(duringABarrier, 40, 50)
	require.Empty(t, r.findings(), "nor does it begin one")
}

func TestTheUserIsAskedForACopyOnlyIfWeirsOwnHasNotCome(t *testing.T) {
	r, d := newRounds(), difference(weirv1.CatalogAction_CATALOG_ACTION_COPY, 1, 0)
	d.Degrades, d.Command = true, "weir table copy"
	r.judge(d, 10, 20)
	require.False(t, r.findings()[0].NeedsAction)
	require.Empty(t, r.findings()[0].Command)
	r.nowMS += repairPatienceMS + 1
	require.True(t, r.findings()[0].NeedsAction)
	require.Equal(t, d.GetCommand(), r.findings()[0].Command)
}

func TestAVerdictCoversOnlyTheChangeThatCausedIt(t *testing.T) {
	var ds doubts
	canceled := false
	ds.update([]*weirv1.CatalogDifference{inDoubt(1)}, 0)
	_, early := ds.begin(quietPeriodMS-1, nil)
	require.Nil(t, early)
	_, first := ds.begin(quietPeriodMS, func() { canceled = true })
	ds.update([]*weirv1.CatalogDifference{inDoubt(2)}, 0)
	require.True(t, canceled)
	ds.end(first, 0, &weirv1.TableVerification{}, nil)
	require.Nil(t, ds.verdict(1))

	_, second := ds.begin(quietPeriodMS, func() {})
	ds.end(second, 0, &weirv1.TableVerification{Changed: 1}, nil)
	require.True(t, ds.hasNews())
	require.EqualValues(t, 2, ds.verdict(1).GetDoubt())
	require.True(t, ds.verdict(1).GetWrongRows())
	require.False(t, ds.hasNews())
	ds.update(nil, 0)
	require.Nil(t, ds.verdict(1))
}

func TestAnIncompleteVerificationIsRepeated(t *testing.T) {
	var ds doubts
	ds.update([]*weirv1.CatalogDifference{inDoubt(1)}, 0)
	_, d := ds.begin(quietPeriodMS, func() {})
	ds.end(d, 0, nil, errors.New("no agent"))
	require.Nil(t, ds.verdict(1))
	_, d = ds.begin(minRetryMS, func() {})
	ds.end(d, 0, &weirv1.TableVerification{Reason: "TABLE_LOCKED", Rows: 1000}, nil)
	require.Nil(t, ds.verdict(1))
	require.Contains(t, ds.obstacle(1), "TABLE_LOCKED")
	_, d = ds.begin(minRetryMS, nil)
	require.Nil(t, d, "the pause has doubled")
}
