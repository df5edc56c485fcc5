package postgres

import (
	"testing"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

func TestACopiedRowAllocatesOnlyItsKey(t *testing.T) {
	const rows = 1000
	shape, values := &rowShape{}, [][]byte{[]byte("123456"), []byte("42"), []byte("a short note")}
	shape.add("id", "bigint", true)
	shape.add("n", "integer", false)
	shape.add("note", "text", false)
	var p page
	allocations := testing.AllocsPerRun(3, func() {
		p = page{shape: shape, lastKey: make([][]byte, 1), changes: make([]dispatcher.Change, 0, rows)}
		for range rows {
			p.add(values)
		}
	})
	require.Len(t, p.changes, rows)
	require.Equal(t, "upsert 123456,42,a short note", printChange(p.changes[rows-1]))
	require.Less(t, allocations/rows, 2.1)
}

func TestAStreamedRowAllocatesLittle(t *testing.T) {
	const rows = 100
	shape, relation, messages := &rowShape{sent: 2}, &pglogrepl.RelationMessage{}, &spool{}
	shape.add("id", "bigint", true)
	shape.add("note", "text", false)
	insert := []byte("I\x00\x00\x00\x01N\x00\x02t\x00\x00\x00\x0242t\x00\x00\x00\x04note")
	for range rows {
		require.NoError(t, messages.add(&message{relation: relation, row: insert}))
	}
	var changes []dispatcher.Change
	allocations := testing.AllocsPerRun(3, func() { changes, _ = decodeNow(t.Context(), rowDecoder{}, messages, []*rowShape{shape}) })
	require.Len(t, changes, rows)
	require.Equal(t, "upsert 42,note", printChange(changes[rows-1]))
	require.Less(t, allocations/rows, 6.1, "the row, its two values, and its key's columns and encoding")

	for cut := truncatedBytes + 1; cut < len(insert); cut++ {
		_, _, err := parseRow(insert[:cut])
		require.ErrorIs(t, err, errBadTuple, cut)
	}
}

func TestAStreamWaitsForAReaderThatKeepsPace(t *testing.T) {
	const line = 1 << 10
	for name, c := range map[string]struct{ linesPerInterval, intervals int }{
		"stalled": {0, 1}, "too slow": {31, 1}, "slow for too long": {32, maxLagging},
	} {
		s := newIdleStream(1024 * line)
		fast, slow := s.join(changelog.RowsAt(1)), s.join(changelog.RowsAt(1))
		intervals := 0
		for slow.next >= s.first {
			if s.tooFarAhead() {
				slow.next, intervals = slow.next+uint64(c.linesPerInterval), intervals+1
				s.checkPace()
				continue
			}
			require.NoError(t, s.put(bufferedLine{size: line}, true, nil))
			fast.next++
		}
		require.Equal(t, c.intervals, intervals, name)
	}
}

func newIdleStream(keep uint64) *stream {
	return (&upstream{cfg: Config{KeepBytes: int(keep)}}).newStream(&decodingSession{}, 0)
}

func TestAnIdleReaderWakesOnlyForItsTable(t *testing.T) {
	s := newIdleStream(1 << 20)
	c, table := s.join(changelog.RowsAt(1)), fsm.TableRef{Schema: "public", Name: "t"}
	length, _ := c.beginSleep(table)
	require.Zero(t, length, "a few readers do not sleep")
	for range 99 {
		s.join(changelog.RowsAt(1))
	}
	wakes := func(line bufferedLine) bool {
		length, wake := c.beginSleep(table)
		require.Equal(t, 10*time.Millisecond, length)
		line.open = &changelog.Transaction{}
		require.NoError(t, s.put(line, true, nil))
		length, _ = c.beginSleep(table)
		require.Zero(t, length, "a line is unread")
		c.next++
		select {
		case <-wake:
			return true
		default:
			return false
		}
	}
	rowOf := func(name string) *message {
		return &message{relation: &pglogrepl.RelationMessage{Namespace: "public", RelationName: name}}
	}
	require.False(t, wakes(bufferedLine{message: rowOf("other")}))
	require.False(t, wakes(bufferedLine{message: &message{}, commit: true}))
	require.True(t, wakes(bufferedLine{message: rowOf("t")}))
	require.True(t, wakes(bufferedLine{message: &message{changes: []*tableChange{{}}}}))
	require.False(t, wakes(bufferedLine{message: rowOf("other"), size: s.keep / 4}))
	require.True(t, wakes(bufferedLine{message: rowOf("other")}), "the buffer is filling up")
}

func TestABacklogWakesReadersInBursts(t *testing.T) {
	s := newIdleStream(1 << 20)
	s.session.sentMS = time.Hour.Milliseconds()
	commit := func(timeMS int64, size uint64) (woke bool) {
		before := s.notify
		line := bufferedLine{commit: true, open: &changelog.Transaction{}, message: &message{timeMS: timeMS, end: s.end + 1}, size: size}
		require.NoError(t, s.put(line, true, nil))
		return s.notify != before
	}
	require.True(t, commit(0, s.keep/readAheadDivisor/2), "the first burst does not wait")
	require.False(t, commit(0, 1))
	require.True(t, commit(0, s.keep/readAheadDivisor/2))
	require.True(t, commit(s.session.sentMS, 1), "a recent transaction does not wait")
	require.False(t, commit(0, 1))
	s.keepalive(s.end)
	require.Zero(t, s.unseen, "the server has nothing more")
}
