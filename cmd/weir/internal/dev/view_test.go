package dev

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/show"
)

func crowdedScene() viewState {
	s := viewState{fetchErr: strings.Repeat("no leader ", 20), barriers: []show.Barrier{{Statement: "alter\ntable \x1b[2J"}}}
	for id := range uint64(40) {
		s.dispatchers = append(s.dispatchers, row{
			ID: id, Table: "public.pgbench_accounts", Keys: "[(25000), (50000))", Phase: "starting", Epoch: "29935634.113",
		})
	}
	return s
}

func TestViewFollowsHeight(t *testing.T) {
	s := crowdedScene()
	for rows := 8; rows < 47; rows++ {
		lines := s.lines(rows)
		require.Len(t, lines, rows)
		shown := strings.Count(strings.Join(lines, "\n"), "pgbench_accounts")
		require.Contains(t, lines, fmt.Sprintf("... and %d more dispatchers", 40-shown))
		require.Contains(t, lines[rows-1], "cluster unavailable")
	}
	require.Equal(t, 40, strings.Count(strings.Join(s.lines(47), "\n"), "pgbench_accounts"))
}

func TestViewFitsDefaultScreen(t *testing.T) {
	var out bytes.Buffer
	s, screen := crowdedScene(), newScreen(&out, true)
	_, rows := screen.room()
	screen.draw(s.lines(rows))
	text := strings.NewReplacer(noWrap, "", wrap, "").Replace(out.String())
	require.Equal(t, 23, strings.Count(text, "\n"))
	for line := range strings.SplitSeq(text, "\n") {
		require.LessOrEqual(t, len(line), 80)
	}
	require.Contains(t, text, "[(25000), (50000))")
	require.Contains(t, text, `alter\ntable \x1b[2J`)

	screen.line("table %s", "a\rb")
	require.Contains(t, out.String(), `table a\rb`)
}
