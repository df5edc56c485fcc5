package hosts

import "time"

// SendTimes records a host's send times, from which heartbeats are inferred.
type SendTimes struct {
	port uint16
	sent []time.Time
}

const remembered = 64

func (p *SendTimes) note(now time.Time) {
	p.sent = append(p.sent, now)
	p.sent = p.sent[max(0, len(p.sent)-remembered):]
}

// TrackHeartbeats starts recording when a host sends data to a port.
func (n *Net) TrackHeartbeats(host string, port uint16) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sendTimes[host] = &SendTimes{port: port}
}

// LastHeartbeat estimates the time of a host's latest heartbeat as the latest packet sent one period after another. ok is false if
// there is none.
func (n *Net) LastHeartbeat(host string, period time.Duration) (at time.Time, ok bool) {
	const tolerance = 4 * time.Millisecond
	n.mu.Lock()
	defer n.mu.Unlock()
	times := n.sendTimes[host]
	if times == nil {
		return time.Time{}, false
	}
	for i := len(times.sent) - 1; i > 0; i-- {
		for j := i - 1; j >= 0; j-- {
			if d := times.sent[i].Sub(times.sent[j]) - period; d > -tolerance && d < tolerance {
				return times.sent[i], true
			}
		}
	}
	return time.Time{}, false
}
