package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/leader/scheduler"
)

func TestTheEndOfAnOutageEndsTheBackoff(t *testing.T) {
	w := newWorld(t)
	n1 := w.node("n1")
	w.feed("a", 1)
	for range 9 {
		w.failFirst()
	}
	w.wait(1000)
	feed, _ := w.s.Changefeed("a")
	passed := scheduler.Check{Incarnation: n1, Changefeed: feed.ID, OK: true}
	plan := func() []string { return shown(w.place(scheduler.Input{Checks: []scheduler.Check{passed}})) }
	require.Empty(t, plan(), "checks that have always passed say nothing about the failures")

	passed.RecoveredMS = w.s.Meta().TimeMS
	require.Len(t, plan(), 1)

	for range 9 {
		w.failFirst()
	}
	w.wait(1000)
	require.Empty(t, plan(), "later failures count again")
}
