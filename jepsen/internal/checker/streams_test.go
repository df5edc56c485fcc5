package checker

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStreamsFindsEachDefect(t *testing.T) {
	expected := []Change{{Index: 2, Object: "d1", State: "a"}, {Index: 5, Object: "d1", State: "b"}, {Index: 9, Object: "d1", State: "c"}}
	// The change at entry 6 is to a field that is not predicted, and the one at entry 7 to such an object.
	good := []Change{expected[1], {Index: 6, Object: "d1", State: "b"}, {Index: 7, Object: "member", Digest: 1}, expected[2]}
	with := func(i int, c Change) []Change { return slices.Replace(slices.Clone(good), i, i+1, c) }
	for _, c := range []struct {
		name, want string
		changes    []Change
		alone      bool // no correct watcher to compare with
	}{
		{"correct", "", good, false},
		{"dropped", `missed that d1 became "b" at entry 5`, good[1:], true},
		{"dropped at the end", `missed that d1 became "c" at entry 9`, good[:3], true},
		{"repeated", "d1 at entry 5 twice", slices.Concat(good[:2], good), true},
		{"repeated from before the start", "entry 2 when it expected one from 3", slices.Concat(expected[:1], good), true},
		{"reordered", "entry 5 when it expected one from 6", []Change{good[1], good[0]}, true},
		{"wrong state", `"x" for d1 at entry 5 instead of "b"`, with(0, Change{Index: 5, Object: "d1", State: "x"}), true},
		{"invented", "entry 6, which did not happen", with(1, Change{Index: 6, Object: "d1", State: "c"}), true},
		{"unpredicted change dropped", "different changes at entry 7", slices.Delete(slices.Clone(good), 2, 3), false},
		{"unpredicted field differs", "different changes at entry 7", with(2, Change{Index: 7, Object: "member", Digest: 2}), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			segments := []Segment{{Watcher: "w", After: 2, Through: 10, Changes: c.changes}}
			if !c.alone {
				segments = append(segments, Segment{Watcher: "late", After: 5, Through: 8, Changes: good[1:3]})
			}
			r := Streams(segments, expected)
			require.Equal(t, c.want != "", r.Count > 0, r.Violations)
			require.Contains(t, strings.Join(r.Violations, "\n"), c.want)
		})
	}
}
