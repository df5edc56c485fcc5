//go:build nightly

package mutants

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMutantsAreCaught(t *testing.T) {
	chosen := choose(*chosenFlag)
	require.NotEmpty(t, chosen, "no mutant has %s in its id or rules", *chosenFlag)
	l := newRunner(t)
	outcomes, untried := l.resume(chosen)
	t.Logf("%d mutants, %d of them caught in earlier runs", len(chosen), len(outcomes))
	if len(untried) > 0 {
		l.build(mutants(), stages())
		l.control()
		outcomes = append(outcomes, l.all(untried)...)
	}
	slices.SortFunc(outcomes, func(a, b outcome) int { return a.mutant.number - b.mutant.number })
	survivors := 0
	for _, o := range outcomes {
		if !o.ok {
			survivors++
			t.Errorf("mutant %s survives: %s\n  %s\n  %s", o.mutant.id, o.mutant.breaks, strings.Join(names(o.mutant.catchers), ", "), o.why)
		}
	}
	t.Logf("\n%s\ncaught %d of %d mutants", table(outcomes), len(outcomes)-survivors, len(outcomes))
}

func TestLeaseMutantsAreCaught(t *testing.T) {
	all := leaseMutants()
	chosen := chooseFrom(*chosenFlag, plain(all))
	require.NotEmpty(t, chosen, "no mutant has %s in its id or rules", *chosenFlag)
	l := newRunner(t)
	var results []leaseResult
	var untried []*leaseMutant
	var stages []stage
	for _, m := range chosen {
		m := &all[m.number-1]
		earlier := leaseResult{mutant: m}
		if l.results.get(l.leaseKey(m), &earlier) && earlier.Why == "" {
			results = append(results, earlier)
			continue
		}
		untried = append(untried, m)
		if !slices.ContainsFunc(stages, func(s stage) bool { return s.pkg == m.shown.pkg }) {
			stages = append(stages, stage{pkg: m.shown.pkg})
		}
	}
	l.build(plain(all), stages)
	passesUnmutated := map[string]bool{}
	for _, m := range untried {
		if !passesUnmutated[m.shown.test] {
			baseline := l.show(m, 0)
			require.Equal(t, testPasses, baseline.Why, "%s fails without any mutant: %s", m.shown.test, baseline.Message)
			passesUnmutated[m.shown.test] = true
		}
		began := time.Now()
		f := l.show(m, m.number)
		f.Seconds = time.Since(began).Seconds()
		results = append(results, f)
		require.NoError(t, l.results.put(l.leaseKey(m), f))
		t.Logf("%-26s %5.1f s  %s %s%s", m.id, f.Seconds, f.times(), f.Message, f.Why)
		if f.Why != "" {
			t.Errorf("mutant %s survives: %s\n  %s of %s: %s", m.id, m.breaks, m.shown.test, m.shown.pkg, f.Why)
		}
	}
	slices.SortFunc(results, func(a, b leaseResult) int { return a.mutant.number - b.mutant.number })
	t.Log("\n" + leaseTable(results))
}

func TestSeededBugsAreFound(t *testing.T) {
	all := seededBugs()
	chosen := chooseSeeded(*chosenFlag, all)
	require.NotEmpty(t, chosen, "no seeded bug has %s in its id or level", *chosenFlag)
	l := newRunner(t)
	missing := slices.DeleteFunc(slices.Clone(chosen), func(b *seededBug) bool {
		var earlier detection
		return l.results.get(l.seededKey(b), &earlier) && earlier.Why == ""
	})
	t.Logf("%d seeded bugs, %d of them found in earlier runs", len(chosen), len(chosen)-len(missing))
	if len(missing) > 0 {
		l.prepare(all, missing)
	}
	for _, b := range missing {
		s := l.find(b)
		t.Logf("%-32s %6.1f s  %s%s: %.300s", b.id, s.Seconds, s.By, s.Why, s.Message)
		if s.Why != "" {
			t.Errorf("seeded bug %s survives: %s\n  %s", b.id, b.breaks, s.Why)
		}
		require.NoError(t, l.results.put(l.seededKey(b), s))
	}
	t.Log("\n" + l.seededTable(chosen))
	if *chosenFlag == "all" {
		t.Log(l.release())
	}
}
