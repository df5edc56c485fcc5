package hosts

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// probePort is the default UDP port for probes. Hosts also listen on the port numbers passed to New.
const probePort = 7300

// prober sends and receives datagrams to measure connectivity independently of the rules.
type prober struct {
	sockets map[uint16]*net.UDPConn
	running sync.WaitGroup
}

func newProber(address netip.Addr, ports []uint16) (*prober, error) {
	p := &prober{sockets: map[uint16]*net.UDPConn{}}
	for _, port := range append([]uint16{probePort}, ports...) {
		c, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, port)))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen for probes: %w", err), p.close())
		}
		p.sockets[port] = c
	}
	return p, nil
}

// receive calls onProbe for every incoming probe.
func (p *prober) receive(onProbe func(series uint64, n uint32)) {
	for _, c := range p.sockets {
		p.running.Go(func() {
			buffer := make([]byte, 64)
			for {
				size, err := c.Read(buffer)
				if err != nil {
					return
				}
				if size == probeSize {
					onProbe(binary.BigEndian.Uint64(buffer), binary.BigEndian.Uint32(buffer[8:]))
				}
			}
		})
	}
}

const probeSize = 12

func (p *prober) close() error {
	var errs []error
	for _, c := range p.sockets {
		errs = append(errs, c.Close())
	}
	p.running.Wait()
	return errors.Join(errs...)
}

// ProbeResult summarizes a series of probes.
type ProbeResult struct {
	Sent, Arrived int
	// Doubled counts duplicates, and Overtaken counts reordered probes.
	Doubled, Overtaken int
	// Median and Longest are one-way latencies.
	Median, Longest time.Duration
}

// series tracks the datagrams of one Probe call.
type series struct {
	sent    []time.Time
	arrived []uint32
	took    []time.Duration
}

// Probe sends datagrams 1 ms apart between two hosts and reports their delivery. Port 0 selects a dedicated probe port.
func (n *Net) Probe(from, to string, port uint16, count int, wait time.Duration) (ProbeResult, error) {
	return n.probe(from, to, port, count, func(func() ProbeResult) { time.Sleep(wait) })
}

// probe is Probe with a function that waits after the last datagram was sent. That function can look at the result so far.
func (n *Net) probe(from, to string, port uint16, count int, wait func(soFar func() ProbeResult)) (ProbeResult, error) {
	a, b := n.host(from), n.host(to)
	if a == nil || b == nil {
		return ProbeResult{}, fmt.Errorf("probe from %q to %q: there is no such host", from, to)
	}
	if port == 0 {
		port = probePort
	}
	s := &series{sent: make([]time.Time, count)}
	n.probing.Lock()
	n.nextSeries++
	id := n.nextSeries
	n.series[id] = s
	n.probing.Unlock()
	raw := binary.BigEndian.AppendUint64(nil, id)
	for i := range count {
		n.probing.Lock()
		s.sent[i] = time.Now()
		n.probing.Unlock()
		message := binary.BigEndian.AppendUint32(slices.Clone(raw), uint32(i))
		if _, err := a.probe.sockets[probePort].WriteToUDPAddrPort(message, netip.AddrPortFrom(b.address, port)); err != nil {
			return ProbeResult{}, fmt.Errorf("probe from %s to %s: %w", from, to, err)
		}
		time.Sleep(time.Millisecond)
	}
	wait(func() ProbeResult {
		n.probing.Lock()
		defer n.probing.Unlock()
		return s.echo()
	})
	n.probing.Lock()
	defer n.probing.Unlock()
	delete(n.series, id)
	return s.echo(), nil
}

// recordArrival records that probe i of a series has arrived.
func (n *Net) recordArrival(id uint64, i uint32) {
	now := time.Now()
	n.probing.Lock()
	defer n.probing.Unlock()
	if s := n.series[id]; s != nil && int(i) < len(s.sent) {
		s.arrived, s.took = append(s.arrived, i), append(s.took, now.Sub(s.sent[i]))
	}
}

func (s *series) echo() ProbeResult {
	e := ProbeResult{Sent: len(s.sent)}
	seen := map[uint32]bool{}
	newest := uint32(0)
	for _, i := range s.arrived {
		switch {
		case seen[i]:
			e.Doubled++
			continue
		case i < newest:
			e.Overtaken++
		}
		seen[i], newest = true, max(newest, i)
	}
	e.Arrived = len(seen)
	slices.Sort(s.took)
	if len(s.took) > 0 {
		e.Median, e.Longest = s.took[len(s.took)/2], s.took[len(s.took)-1]
	}
	return e
}
