package changelog

import (
	"bufio"
	"compress/gzip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Head must agree with Decode on every line of a real log that it accepts.
func TestHeadAgreesWithDecode(t *testing.T) {
	file, err := os.Open("../../../cmd/weir/internal/demo/shop.wal2json.ndjson.gz")
	require.NoError(t, err)
	defer file.Close() //nolint:errcheck // it was only read
	unzipped, err := gzip.NewReader(file)
	require.NoError(t, err)
	read, lines := 0, 0
	for in := bufio.NewScanner(unzipped); in.Scan(); lines++ {
		whole, err := Decode(in.Bytes())
		require.NoError(t, err)
		l, ok := Head(in.Bytes())
		if !ok {
			continue
		}
		read++
		whole.Columns, whole.Identity, whole.PK = nil, nil, nil
		require.Equal(t, whole, l)
	}
	require.Greater(t, read, lines*9/10, "lines that Head reads")
}

func TestHeadLeavesOtherSpellingsToDecode(t *testing.T) {
	const good = `{"action":"I","xid":7,"schema":"public","table":"a","columns":[]}`
	_, ok := Head([]byte(good))
	require.True(t, ok)
	for _, line := range []string{
		``, `{`, `{}`, `[1]`,
		`{"action":"I","xid":7,"schema":"public","table":"a","columns":[`, // truncated
		`{"action":"I","xid":7,"schema":"public","table":"\u0061","columns":[]}`,
		`{"action":"I","xid":7,"schema":"public","table":"ä","columns":[]}`,
		`{"action":"I","xid":{"a":1},"schema":"public","table":"a"}`,
		`{"action":"I", "xid":7,"schema":"public","table":"a"}`,
		`{"action":"I","xid":7,"columns":[],"schema":"public","table":"a"}`,
		`{"action":"T","xid":7,"schema":"public","table":"a"}`,
		`{"action":"M","xid":7,"transactional":true,"prefix":"ddl","content":"{}"}`,
		`{"action":"C","xid":7} {"action":"B"}`,
		good + good, // missing newline
	} {
		_, ok := Head([]byte(line))
		require.False(t, ok, line)
	}
}
