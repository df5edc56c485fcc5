package sqltoken

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	_ "modernc.org/sqlite" // one of the databases of the tests
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func stale(t require.TestingT, err error) *StaleError {
	e, ok := errors.AsType[*StaleError](err)
	require.True(t, ok, "%v is no StaleError", err)
	return e
}

func printRows(rows []row) string {
	var parts []string
	for _, r := range rows {
		s := fmt.Sprintf("[%s,%s) %s @%d", r.span.Start, r.span.End, r.token, r.resume.TS)
		if r.released {
			s += " released"
		}
		parts = append(parts, s)
	}
	return strings.Join(parts, "; ")
}

func pos(ts uint64) Position { return Position{TS: ts, Stage: 1} }
