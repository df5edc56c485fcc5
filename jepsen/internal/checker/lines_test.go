package checker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLines(t *testing.T) {
	require.Zero(t, Lines("t", []string{"a", "b"}, []string{"a", "b"}).Count)
	for _, c := range []struct {
		want, got []string
		says      []string
	}{
		{[]string{"a", "b", "c"}, []string{"a", "c"}, []string{"t: row (b) is missing"}},
		{[]string{"a"}, []string{"a", "a"}, []string{"t: row (a) should not be there"}},
		{[]string{"a 1", "b"}, []string{"a 2", "b"}, []string{"t: row (a 1) is missing", "t: row (a 2) should not be there"}},
		{nil, []string{"x"}, []string{"t: row (x) should not be there"}},
		{[]string{"x"}, nil, []string{"t: row (x) is missing"}},
	} {
		r := Lines("t", c.want, c.got)
		require.Equal(t, c.says, r.Violations)
	}
}
