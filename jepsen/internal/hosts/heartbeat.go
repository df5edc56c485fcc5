package hosts

import (
	"time"

	"github.com/weir-project/weir/jepsen/internal/network"
)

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
	n.mu.Lock()
	defer n.mu.Unlock()
	times := n.sendTimes[host]
	if times == nil {
		return time.Time{}, false
	}
	return network.LastPeriodic(times.sent, period)
}
