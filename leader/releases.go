package leader

import (
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// releases queues the watermarks for one session, which let sources discard old log.
type releases struct {
	due    []session.Release
	latest map[fsm.ChangefeedID]session.Release
}

// put queues a watermark, replacing an unsent one of the same changefeed. It returns false for a duplicate.
func (s *releases) put(m session.Release) bool {
	if s.latest[m.Changefeed] == m {
		return false
	}
	if s.latest == nil {
		s.latest = make(map[fsm.ChangefeedID]session.Release)
	}
	s.latest[m.Changefeed] = m
	for i := range s.due {
		if s.due[i].Changefeed == m.Changefeed {
			s.due[i] = m
			return true
		}
	}
	s.due = append(s.due, m)
	return true
}

func (s *releases) take() *session.Release {
	first := s.due[0]
	s.due = s.due[1:]
	return &first
}

// release queues a watermark at the lowest priority.
func (k *nodeSession) release(m session.Release) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closeMsg == nil && k.releases.put(m) {
		signal(k.wake)
	}
}

// releaseLogs sends each running changefeed's committed watermark to the node that runs its trigger.
func (r *leaderTerm) releaseLogs(view *fsm.View) {
	for feed := range view.Changefeeds() {
		row, ok := view.Dispatcher(feed.Trigger)
		if !ok || row.Phase != fsm.Running || feed.Status != fsm.ChangefeedRunning {
			continue
		}
		if c := r.peer(row.Incarnation); c != nil {
			if k := c.connected(); k != nil {
				k.release(session.Release{Changefeed: feed.ID, Run: feed.Run, Watermark: feed.Watermark})
			}
		}
	}
}
