package copybinary

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRowsAreCutAtTheirEnds(t *testing.T) {
	first := AppendRow(nil, [][]byte{nil, {}, []byte("abc")})
	require.Equal(t, "\x00\x03\xff\xff\xff\xff\x00\x00\x00\x00\x00\x00\x00\x03abc", string(first))
	rows := AppendRow(first, [][]byte{{0xff}, nil, nil})
	for size := range len(rows) + 2 {
		want := len(rows)
		if size < len(first) {
			want = len(first)
		}
		require.Equal(t, want, RowsEnd(rows, size), size)
	}
}

func TestOnlyEqualPortableTypesAreSafe(t *testing.T) {
	for _, c := range []struct {
		declared, source string
		safe             bool
	}{
		{"integer", "integer", true},
		{"numeric(10,-2)", "numeric(10,-2)", true},
		{"timestamp(3) with time zone[]", "timestamp(3) with time zone[]", true},
		{"integer", "positive as integer", true},
		{"text", "mood as enum", true},
		{"feeling as enum", "mood as enum", true},
		{"real", "integer", false},
		{"bigint", "integer", false},
		{"text", "uuid", false},
		{"interval", "interval", false},
		{"regclass", "regclass", false},
		{"text[]", "mood[] as enum[]", false},
		{"integer[]", "positive[] as integer[]", false},
		{"positive[] as integer[]", "integer[]", false},
		{"citext as custom 0123456789ab", "citext as custom 0123456789ab", false},
		{"mood as unknown", "mood as unknown", false},
	} {
		require.Equal(t, c.safe, IsSafe(c.declared, c.source), "%s from %s", c.declared, c.source)
	}
}
