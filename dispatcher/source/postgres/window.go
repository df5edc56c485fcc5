package postgres

import "time"

// A sink that fails over to an asynchronous standby loses its last commits, although the watermark has passed them.
// Dispatchers can write them again only while the anchor retains their WAL. The trigger's reader therefore advances the
// anchor not to the current watermark, but to the one from [Config.ReplayWindow] ago.

// windowSamples bounds the watermarks that a replayWindow remembers.
const windowSamples = 64

// replayWindow delays watermarks. The trigger receives one only when it advances, so the anchor also stays where it is while a
// sink is down, however long that takes.
type replayWindow struct {
	held []heldWatermark // oldest first
}

type heldWatermark struct {
	ts   uint64
	seen time.Time
}

// advance records a watermark, and returns the newest one that is at least as old as the window, or 0 if there is none.
func (w *replayWindow) advance(now time.Time, length time.Duration, ts uint64) uint64 {
	if length == 0 {
		return ts
	}
	if n := len(w.held); n == 0 || now.Sub(w.held[n-1].seen) >= length/windowSamples {
		w.held = append(w.held, heldWatermark{ts: ts, seen: now})
	}
	for len(w.held) > 1 && now.Sub(w.held[1].seen) >= length {
		w.held = w.held[1:]
	}
	if now.Sub(w.held[0].seen) < length {
		return 0
	}
	return w.held[0].ts
}
