package hosts

import "time"

// Pulse records a host's send times, from which heartbeats are inferred.
type Pulse struct {
	port uint16
	sent []time.Time
}

const remembered = 64

func (p *Pulse) note(now time.Time) {
	p.sent = append(p.sent, now)
	p.sent = p.sent[max(0, len(p.sent)-remembered):]
}

// Feel starts recording when a host sends data to a port.
func (n *Net) Feel(host string, port uint16) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pulses[host] = &Pulse{port: port}
}

// Beat estimates the time of a host's latest heartbeat as the latest packet sent one period after another. ok is false if
// there is none.
func (n *Net) Beat(host string, period time.Duration) (at time.Time, ok bool) {
	const tolerance = 4 * time.Millisecond
	n.mu.Lock()
	defer n.mu.Unlock()
	pulse := n.pulses[host]
	if pulse == nil {
		return time.Time{}, false
	}
	for i := len(pulse.sent) - 1; i > 0; i-- {
		for j := i - 1; j >= 0; j-- {
			if d := pulse.sent[i].Sub(pulse.sent[j]) - period; d > -tolerance && d < tolerance {
				return pulse.sent[i], true
			}
		}
	}
	return time.Time{}, false
}
