package postgres

import (
	"cmp"
	"context"
	"slices"
)

const (
	// maxStreams bounds a changefeed's private streams in one process: the main one, and two for lagging readers. Each occupies a
	// replication slot and a WAL sender, of which a server has ten by default.
	maxStreams = 3
	// unreadIntervals is the number of status intervals without a read after which a stream can be closed for a waiting reader.
	unreadIntervals = 2
)

// reserveStream waits until another stream may be opened. The caller must hold u.opening, and release u.sessions when that
// stream has ended.
//
// Normally a stream ends when its readers catch up and move to another one. But those readers may be blocked at the sink,
// or at a barrier that waits for the very reader that calls reserveStream, which would be a deadlock. A stream that no
// reader has polled for a while is therefore closed. Its readers lose nothing: they get errBehind, and join a stream again
// when they continue.
func (u *upstream) reserveStream(ctx context.Context) error {
	if len(u.sessions) < maxStreams {
		return u.sessions.acquire(ctx)
	}
	ticker := u.cfg.Timers.NewTicker(statusInterval)
	defer ticker.Stop()
	defer u.waited.Store(0)
	earlier := u.closeUnread(nil)
	for {
		select {
		case u.sessions <- struct{}{}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C():
		}
		waited := u.waited.Add(1)
		if waited%unreadIntervals == 0 {
			earlier = u.closeUnread(earlier)
		}
	}
}

// streamActivity is a sample of a stream's state.
type streamActivity struct {
	stream     *stream
	end, polls uint64
	// awaitsServer means that the readers may be idle only because the server has nothing to send yet. Closing the stream
	// would make the server start that work again.
	awaitsServer bool
}

// closeUnread closes the least advanced stream that no reader has polled since the earlier samples, and returns new samples.
func (u *upstream) closeUnread(earlier []streamActivity) (now []streamActivity) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.streams {
		s.mu.Lock()
		if s.err == nil && s.member == nil {
			now = append(now, streamActivity{s, s.end, s.polls, s.session.unanswered.Load() > 1 || (s.end == s.began && s.total == 0)})
		}
		s.mu.Unlock()
	}
	slices.SortFunc(now, func(a, b streamActivity) int { return cmp.Compare(a.end, b.end) })
	for _, a := range now {
		unread := slices.ContainsFunc(earlier, func(b streamActivity) bool { return b.stream == a.stream && b.polls == a.polls })
		if unread && !a.awaitsServer {
			a.stream.stop(errBehind)
			break
		}
	}
	return now
}
