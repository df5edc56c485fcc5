package wal2json

import (
	"errors"
	"io"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// seekWindow is the size at which seek ends its binary search.
const seekWindow = 256 << 10

// seek returns the offset of a B line whose transaction commits at or before start, or 0. before is one less than that
// transaction's ts.
//
// It uses binary search. Positions increase with offsets except at a resend, and a resend repeats all later transactions,
// so reading on from any such B line misses nothing. seek skips malformed lines; the reader reports those that come after
// the offset.
func seek(file io.ReaderAt, size int64, start fsm.Position) (offset int64, before uint64) {
	low, high := int64(0), size
	for high-low > seekWindow {
		middle := low + (high-low)/2
		at, ts, ok := firstBegin(file, middle, high)
		switch {
		case !ok || start.Less(fsm.Position{TS: ts, Stage: fsm.StageRows}):
			high = middle
		default:
			low, before = at, ts-1
		}
	}
	return low, before
}

// firstBegin finds the first B line that starts in (from, to).
func firstBegin(file io.ReaderAt, from, to int64) (offset int64, ts uint64, ok bool) {
	s := newScanner(io.NewSectionReader(file, from, to-from), from)
	if _, err := s.next(); err != nil { // from is somewhere inside a line
		return 0, 0, false
	}
	for {
		raw, err := s.next()
		if errors.Is(err, io.EOF) || err != nil {
			return 0, 0, false
		}
		l, err := changelog.Decode(raw)
		if err != nil || l.Action != "B" {
			continue
		}
		ts, err := changelog.ParseLSN(l.NextLSN)
		if err != nil || ts == 0 {
			continue
		}
		return s.start, ts, true
	}
}
