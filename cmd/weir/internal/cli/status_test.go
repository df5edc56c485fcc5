package cli

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

// healthy returns a fake cluster without problems.
func healthy() *fakeServer {
	f := shop()
	f.concerns, f.feeds = []*weirv1.Concern{}, f.feeds[:1]
	f.feeds[0].Health = &weirv1.ChangefeedHealth{State: weirv1.HealthState_HEALTH_STATE_OK, LagMs: 500, RowsPerSecond: new(uint64(42))}
	return f
}

func TestStatusIsOKOnlyIfALeaderSaysSo(t *testing.T) {
	for want, change := range map[string]func(*fakeServer){
		`^Nothing needs attention\.\n.*shop +running +ok +500ms +42\n`: func(*fakeServer) {},
		`^Health is unknown. This is a stale read`:                     func(f *fakeServer) { f.status.Header.Stale = true },
		`^Nothing needs attention. The sinks are incomplete.*big +shop +250 rows so far\nWait: `: func(f *fakeServer) {
			f.feeds[0].Health.CopyCount = 1
			f.feeds[0].Health.Copies = []*weirv1.TableCopy{{Table: &weirv1.TableRef{Name: "big"}, Rows: 250}}
		},
	} {
		f := healthy()
		change(f)
		require.Regexp(t, "(?s)"+want, run(t, f, "status").stdout)
	}
}

func TestStatusWithoutALeaderSaysThatWorkHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := healthy()
		f.leaderless, f.status.Header.Stale = true, true
		for _, m := range f.status.GetMembers() {
			m.InContact = false
		}
		began := time.Now()
		r := runIn(t.Context(), f, "status")
		require.Less(t, time.Since(began), 3*time.Second)
		require.Regexp(t, `^Work has stopped, except in failsafe mode`, r.stdout, r.stderr)
		require.NotRegexp(t, `\b(ok|live)\b`, r.stdout)
	})
}

func TestStatusOfALargeClusterShowsTheProblemsFirst(t *testing.T) {
	f := healthy()
	f.feeds = append(slices.Repeat(f.feeds, 100), shop().feeds[1])
	f.concerns = slices.Repeat(shop().concerns, 50)
	out := run(t, f, "status").stdout
	require.Regexp(t, `(?s)50 problems and 50 warnings.*and 97 more.*REASON\nbroken .*and 96 more`, out)
	require.Less(t, strings.Count(out, "\n"), 40)
}

func TestChangefeedGetStatesAProblemOnce(t *testing.T) {
	f := shop()
	h := f.feeds[0].GetHealth()
	h.Concerns, h.Detail = f.concerns[:1], "Session 4711"
	h.Source = &weirv1.SourceStatus{Findings: []*weirv1.SourceFinding{{Reason: h.GetReason(), Detail: h.GetDetail()}}}
	f.feeds[0].Reason, f.feeds[0].Detail = h.GetReason(), h.GetDetail()
	require.Equal(t, 1, strings.Count(run(t, f, "changefeed", "get", "shop").stdout, "Session 4711"))
}

func TestTableListShowsTheObservedState(t *testing.T) {
	f := shop()
	require.NotContains(t, run(t, f, "table", "list", "shop").stdout, "replicated")
	f.tables[0].Status = &weirv1.TableStatus{State: "skipped", Reason: "NO_PRIMARY_KEY"}
	require.Regexp(t, `public.accounts +skipped .* NO_PRIMARY_KEY\n`, run(t, f, "table", "list", "shop").stdout)
}
