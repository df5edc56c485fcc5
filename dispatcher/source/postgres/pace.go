package postgres

// A stream stays close to its fastest reader, which bounds the work that nobody needs yet. It also waits for its slowest one,
// which would otherwise make the server decode the WAL once more: in a backlog, the trigger outruns every table. A reader
// that is too slow, or is slow for too long, is left behind so that it does not delay the other tables.
const (
	// A stream reads at most 1/readAheadDivisor of its buffer ahead of its fastest reader.
	readAheadDivisor = 8
	// A lagging reader must consume 1/minPaceDivisor of the buffer per status interval.
	minPaceDivisor = 32
	// maxLagging is the number of consecutive status intervals for which a stream waits for a lagging reader.
	maxLagging = 30
)

// offset returns the size of the lines before a cursor, and false if its next line has been evicted. s.mu must be held.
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
	if s.total <= s.limit { // spare most lines the loop over all readers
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

// checkPace finds the readers for which the stream no longer waits. It is called once per status interval.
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
