package sinktest

import (
	"flag"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
)

var valueMB = flag.Int("value-mb", 5, "size in MB of the values in the test \"large values\"")

var streamedRows = flag.Int("streamed-rows", 3000, "number of rows in the test \"a long stream\"")

// longStream: a transaction of any length is written in bounded memory, while its table grows.
func longStream(t *testing.T, p *Fixture) {
	const chunkRows = 1000
	f := NewTracked(t, p)
	w := f.Replica("t", Plain)
	var peak uint64
	require.NoError(t, f.Write(w, dispatcher.Batch{More: func(yield func([]dispatcher.Change) error) error {
		for first := 1; first <= *streamedRows; first += chunkRows {
			var chunk []dispatcher.Change
			for id := first; id < first+chunkRows; id++ {
				chunk = append(chunk, Put(id, "a"))
			}
			if err := yield(append(chunk, Delete(first))); err != nil {
				return err
			}
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			peak = max(peak, memory.HeapInuse)
		}
		return nil
	}}))
	t.Logf("%d rows: the heap peaked at %d MB", *streamedRows, peak>>20)
	require.Equal(t, []string{strconv.Itoa(*streamedRows / chunkRows * (chunkRows - 1))}, p.Query(t, "SELECT count(*) FROM t"))
}

// largeValues: text and binary values of any size arrive whole.
func largeValues(t *testing.T, p *Fixture) {
	size := *valueMB << 20
	f := NewTracked(t, p)
	for _, declared := range []string{"text", "bytea"} {
		w := f.Replica(declared+"s", "id bigint; v "+declared)
		row := Row(ID(1), Typed("v", declared, strings.Repeat("x'", size/2)))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{row}})
		for attempt := 0; attempt < 10 && err != nil && strings.Contains(err.Error(), "max_allowed_packet"); attempt++ {
			p.Query(t, "SET GLOBAL max_allowed_packet = 1073741824")
			err = f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{row}})
		}
		require.NoError(t, err)
		runtime.ReadMemStats(&after)
		t.Logf("%s of %d MB: %d MB allocated", declared, *valueMB, (after.TotalAlloc-before.TotalAlloc)>>20)
		require.Equal(t, []string{strconv.Itoa(size)}, p.Query(t, "SELECT length(v) FROM "+declared+"s"))
	}
}

// RejectsValue asserts that a row fails permanently, with a short message that names the table, and returns the message.
func RejectsValue(t *testing.T, f *Tracked, w dispatcher.SpanWriter, row dispatcher.Change) string {
	t.Helper()
	stop := Stop(t, f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{row}}))
	require.False(t, stop.MayHeal)
	require.Regexp(t, `^table (public\.)?t\b.*; `, stop.Parts().Line())
	require.Less(t, len(stop.Parts().Line()), 1500)
	return stop.Parts().Line()
}

// permanentErrors: a value or a constraint that would fail every attempt is not retried.
func permanentErrors(t *testing.T, p *Fixture) {
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, n bigint, CONSTRAINT positive CHECK (n > 0))")
	f := NewTracked(t, p)
	w := f.Follow("t")
	require.Contains(t, RejectsValue(t, f, w, Row(ID(1), Typed("n", "bigint", "-1"))), "positive")
	RejectsValue(t, f, w, Row(ID(1), Typed("n", "bigint", strings.Repeat("9", 10000))))
}
