package sqlfence

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (h *Horizons) see(server, maximum int64, writers ...writer) int64 {
	passed, era := h.endProbe(Sample{Maximum: maximum, server: server, writers: writers, version: h.beginProbe()})
	h.endScan(era, passed, []Range{passed})
	return h.Current().ID
}

func TestHorizonRisesAsTheWritersOfEachMaximumEnd(t *testing.T) {
	var h Horizons
	require.EqualValues(t, 5, h.see(1, 5))
	require.EqualValues(t, 5, h.see(1, 7, "1@a"))
	require.EqualValues(t, 5, h.see(1, 9, "1@a", "2@b"))
	require.EqualValues(t, 7, h.see(1, 9, "2@b", "3@c"))
	require.EqualValues(t, 9, h.see(1, 11, "3@c"))
}

func TestHorizonWaitsForAWriterThatMayHaveBeenPrepared(t *testing.T) {
	var h Horizons
	require.Zero(t, h.see(1, 7, "1@a"))
	require.Zero(t, h.see(1, 7, "@x"))
	require.EqualValues(t, 7, h.see(1, 7, "@y"), "a prepared transaction does not change again")
}

func TestHorizonIsForgottenWhenTheDatabaseGoesBack(t *testing.T) {
	var h Horizons
	h.see(1, 9)
	require.Zero(t, h.see(1, 8, "1@a"))
	require.EqualValues(t, 9, h.see(1, 9))
	require.Zero(t, h.see(2, 9, "1@a"))
}

func TestANewConsumerTakesOverOnlyARecentHorizon(t *testing.T) {
	var h Horizons
	now := time.Unix(1, 0)
	h.Join(now)
	h.see(1, 9)
	h.Join(now.Add(time.Millisecond))
	require.EqualValues(t, 9, h.see(1, 10, "1@a"))
	h.Join(now.Add(time.Minute))
	require.Zero(t, h.see(1, 10, "1@a"))
}

func TestHorizonIgnoresAProbeThatAnotherHasOvertaken(t *testing.T) {
	var h Horizons
	slow := h.beginProbe()
	h.see(1, 7, "1@a")
	passed, _ := h.endProbe(Sample{Maximum: 7, server: 1, version: slow})
	require.Zero(t, passed.High)
}

func TestHorizonRemembersLittleBehindALongWriter(t *testing.T) {
	var h Horizons
	for i := range int64(1000) {
		require.Zero(t, h.see(1, i+1, "1@long", writer(fmt.Sprint("2@", i))))
	}
	require.Len(t, h.pending, 2)
	require.EqualValues(t, 999, h.see(1, 1000, "2@999"))
}
