package postgres

import "time"

// Readers share a stream's buffer but consume it at different speeds, so the stream needs flow control. It stops receiving
// while either of these holds:
//
//   - It is more than an eighth of the buffer ahead of its fastest reader. Decoding further ahead would be work that no
//     reader needs yet.
//   - It is more than three quarters of the buffer ahead of its slowest reader. Going on would evict that reader's next
//     line, and the reader would open another stream, for which the server decodes the WAL a second time. Without this rule
//     that would happen in every backlog, because the trigger writes no rows and outruns all tables.
//
// The second rule lets one slow table delay all others, so it has limits. A reader is lagging while it is more than half
// the buffer behind. The stream stops waiting for a lagging reader that makes almost no progress in one status interval, or
// that lags for maxLagging intervals in a row.
const (
	// A stream reads at most 1/readAheadDivisor of its buffer ahead of its fastest reader.
	readAheadDivisor = 8
	// A lagging reader must consume 1/minPaceDivisor of the buffer per status interval.
	minPaceDivisor = 32
	// maxLagging is the number of consecutive status intervals for which a stream waits for a lagging reader.
	maxLagging = 30
)

// backlogAge is the age, by the server's clock, from which a transaction counts as part of a backlog when it is sent.
const backlogAge = 250 * time.Millisecond

// mustWake reports whether readers must be woken for a new line. s.mu must be held.
//
// Normally each commit wakes them. In a backlog, that would make each dispatcher write a few rows at a time, and the sink spend
// most of its time on statements and commits. Lines then accumulate up to half of the read-ahead. The server sends a keepalive
// when it reaches the end of the WAL and in reply to each status update, which wakes the readers for the rest.
//
// A stream's first burst is not held back, because a dispatcher's first write has to check its table, and can do that meanwhile.
func (s *stream) mustWake(t *bufferedLine) bool {
	if burst := s.keep / readAheadDivisor / 2; s.inBacklog && s.total > burst {
		return s.unseen > burst
	}
	return t.commit || t.open == nil || s.unseen > notifyBytes
}

// offset returns the total size of the lines before a cursor, or false if its next line has been evicted. s.mu must be
// held.
func (s *stream) offset(c *cursor) (uint64, bool) {
	switch at := c.next - s.first; {
	case c.next < s.first:
		return 0, false
	case at < uint64(len(s.lines)):
		return s.lines[at].before, true
	default:
		return s.total, true
	}
}

// tooFarAhead reports whether the stream must wait for its readers, and if so wakes them. Only the receiving goroutine calls it.
func (s *stream) tooFarAhead() bool {
	if s.total <= s.limit { // the cached limit saves a loop over all readers for most lines
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	fastest, slowest := s.lines[0].before, s.total
	for c := range s.cursors {
		if at, ok := s.offset(c); ok {
			fastest = max(fastest, at)
			if c.lagging < maxLagging {
				slowest = min(slowest, at)
			}
		}
	}
	s.limit = min(fastest+s.keep/readAheadDivisor, slowest+s.keep*3/4)
	if s.total <= s.limit {
		return false
	}
	s.wake()
	return true
}

// checkPace updates each cursor's count of lagging intervals. The stream no longer waits for a cursor whose count has
// reached maxLagging. checkPace is called once per status interval.
func (s *stream) checkPace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.cursors {
		at, _ := s.offset(c)
		switch {
		case s.total-at < s.keep/2:
			c.lagging = 0
		case at < c.checked+s.keep/minPaceDivisor:
			c.lagging = maxLagging
		default:
			c.lagging++
		}
		c.checked = at
	}
}

// signalConsumed makes a waiting stream check its readers again.
func (s *stream) signalConsumed() {
	select {
	case s.consumed <- struct{}{}:
	default:
	}
}
