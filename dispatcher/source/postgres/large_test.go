//go:build full

package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestValueLargerThanTheStreamBufferArrives(t *testing.T) {
	s := newServer(t)
	var err error
	s.source, err = New(Config{KeepBytes: 1 << 20})
	require.NoError(t, err)
	s.exec("CREATE TABLE t (id int PRIMARY KEY, n int, v text)")
	start := s.begin()
	start.Stage = fsm.StageRows
	s.exec("INSERT INTO t SELECT i, 0, repeat('x', 1100000 * (i % 2)) FROM generate_series(1, 5) i", "UPDATE t SET n = 7 WHERE id = 1")

	r := s.open(s.spec("t", start))
	r.until("upsert 1,7")
	require.Equal(t, 3*1100000, strings.Count(strings.Join(r.lines(), ""), "x"))
	require.True(t, r.seen[len(r.seen)-1].Changes[0].Update, "the update omits the unchanged value")
}
