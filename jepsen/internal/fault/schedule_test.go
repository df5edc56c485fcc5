package fault

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScheduleDependsOnlyOnItsSeed(t *testing.T) {
	events := map[string]func(context.Context) bool{"new term": nil}
	first, again, other := newSchedule(Catalogue(), events, 7), newSchedule(Catalogue(), events, 7), newSchedule(Catalogue(), events, 8)
	differ := 0
	for range 100 {
		a := first.next()
		b, c := again.next(), other.next()
		a.kind, b.kind = nil, nil // the pointers differ between catalogues
		require.Equal(t, a, b)
		if a.seed != c.seed {
			differ++
		}
	}
	require.Equal(t, 100, differ)
}

func TestKindsAreEquallyFrequent(t *testing.T) {
	kinds := Catalogue()
	s, seen, together := newSchedule(kinds, map[string]func(context.Context) bool{"new term": nil}, 1), map[*Kind]int{}, 0
	for range 100 * len(kinds) {
		c := s.next()
		seen[c.kind]++
		require.GreaterOrEqual(t, c.lasts, c.kind.Least)
		require.LessOrEqual(t, c.lasts, c.kind.Most)
		if !c.alone {
			together++
		}
	}
	for _, k := range kinds {
		require.Equal(t, 100, seen[k], k.Name)
	}
	require.Greater(t, together, 50*len(kinds))
}
