// Package streak counts consecutive failures. A worker reports a failure only once it has lasted, and this is its one measure of that: for
// transactions, requests, handlers and peers. Python's worker has the class Streak for it.
package streak

import "time"

// Streak is a series of failures without a success between them. The zero value has none, so assigning it records a success. Otherwise
// Since <= Last, on one clock of the caller's choice. It is not safe for concurrent use.
type Streak struct {
	Count uint64
	// Since is when the first failed attempt began, and Last when the latest ended.
	Since, Last time.Duration
}

// Add records failed attempts that began and ended at the given times.
func (s *Streak) Add(failures uint64, began, ended time.Duration) {
	if s.Count == 0 {
		s.Since = began
	}
	s.Count += failures
	s.Last = ended
}

// Pause returns the time since the latest failure, or zero if there is none.
func (s *Streak) Pause(now time.Duration) time.Duration {
	if s.Count == 0 {
		return 0
	}
	return now - s.Last
}

// Reaches reports whether there are at least that many failures, and they span at least that time.
func (s *Streak) Reaches(failures uint64, span time.Duration) bool {
	return s.Count >= failures && s.Last-s.Since >= span
}
