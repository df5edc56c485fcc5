package hosts

import (
	"container/heap"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Own is the host of this process, where clients and databases are; Control is another address of it, over which the
// harness looks at the cluster whatever is cut.
const (
	Own     = "clients"
	Control = "control"
)

// The last byte of an address: hosts count from 1, and each has a second address.
const (
	secondOffset = 100
	ownByte      = 200
	controlByte  = 201
)

// Net is some hosts and the switch between them. It is safe for concurrent use.
type Net struct {
	hosts     []*host
	byAddress map[netip.Addr]seat
	seed      uint64
	running   sync.WaitGroup
	passed    atomic.Int64

	mu     sync.Mutex
	rules  []*rule
	dice   map[direction]*rand.Rand
	late   late
	order  uint64
	pulses map[string]*Pulse
	wake   chan struct{}
	closed bool

	probing    sync.Mutex
	series     map[uint64]*series
	nextSeries uint64
}

// seat is who has an address.
type seat struct {
	name string
	host *host
}

// New makes hosts of these names, beside those of this process. The seed decides which packets are lost and the like. Ports
// are those that [Net.Probe] can be asked for.
func New(names []string, ports []uint16, seed uint64) (*Net, error) {
	return newNet(127, names, ports, seed)
}

// NewPrivate is New with addresses in 10.77.0.0/24 instead of 127.77.0.0/24. They exist only in the harness's namespaces.
func NewPrivate(names []string, ports []uint16, seed uint64) (*Net, error) {
	return newNet(10, names, ports, seed)
}

func newNet(firstByte byte, names []string, ports []uint16, seed uint64) (*Net, error) {
	address := func(last int) netip.Addr { return netip.AddrFrom4([4]byte{firstByte, 77, 0, byte(last)}) }
	if !Isolated() {
		return nil, errors.New("hosts are made only in namespaces of our own: call Isolate before")
	}
	n := &Net{
		seed: seed, byAddress: map[netip.Addr]seat{}, dice: map[direction]*rand.Rand{}, pulses: map[string]*Pulse{},
		wake: make(chan struct{}, 1), series: map[uint64]*series{},
	}
	for i, name := range append([]string{Own}, names...) {
		h := &host{name: name, address: address(i), second: address(i + secondOffset)}
		if i == 0 {
			h.address, h.second = address(ownByte), address(controlByte)
			n.byAddress[h.second] = seat{Control, h}
		} else {
			n.byAddress[h.second] = seat{name, h}
		}
		n.hosts, n.byAddress[h.address] = append(n.hosts, h), seat{name, h}
		if err := h.open(ports); err != nil {
			return nil, errors.Join(fmt.Errorf("make host %s: %w", name, err), n.Close())
		}
	}
	for _, h := range n.hosts {
		h.probe.hear(n.heard)
		n.running.Go(func() { n.carry(h) })
	}
	n.running.Go(n.deliverLate)
	return n, nil
}

// Close ends the switch. The namespaces end with the last process in them.
func (n *Net) Close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.rouse()
	var errs []error
	for _, h := range n.hosts {
		errs = append(errs, h.close())
	}
	n.running.Wait()
	return errors.Join(errs...)
}

// Address is that of a host.
func (n *Net) Address(name string) string {
	if name == Control {
		return n.SecondAddress(Own)
	}
	if h := n.host(name); h != nil {
		return h.address.String()
	}
	return ""
}

// SecondAddress is another address of a host, to which a server can move. Rules cover both.
func (n *Net) SecondAddress(name string) string { return n.host(name).second.String() }

func (n *Net) host(name string) *host {
	at := slices.IndexFunc(n.hosts, func(h *host) bool { return h.name == name })
	if at < 0 {
		return nil
	}
	return n.hosts[at]
}

// On runs something with the network of a host: sockets that it makes and processes that it starts are there. It must run
// on one thread.
func (n *Net) On(name string, do func() error) error {
	h := n.host(name)
	if h == nil {
		return fmt.Errorf("there is no host %q", name)
	}
	if h.space == nil {
		return do()
	}
	runtime.LockOSThread()
	home, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("remember the network of this process: %w", err)
	}
	defer unix.Close(home) //nolint:errcheck // it was only used
	if err := unix.Setns(int(h.space.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("go to host %s: %w", name, err)
	}
	err = do()
	if back := unix.Setns(home, unix.CLONE_NEWNET); back != nil {
		return errors.Join(err, fmt.Errorf("come back from host %s: %w", name, back)) // the thread stays locked, and ends
	}
	runtime.UnlockOSThread()
	return err
}

// Apply puts rules in force, all at one instant. Lift ends them, and says how many packets each covered.
func (n *Net) Apply(rules ...Rule) (lift func() []int64) {
	now := time.Now()
	var mine []*rule
	for _, r := range rules {
		mine = append(mine, &rule{Rule: r, since: now, busy: map[direction]time.Time{}})
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules = append(n.rules, mine...)
	return func() []int64 {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.rules = slices.DeleteFunc(n.rules, func(r *rule) bool { return slices.Contains(mine, r) })
		n.late.free(mine)
		n.rouse()
		hits := make([]int64, len(mine))
		for i, r := range mine {
			hits[i] = r.hits.Load()
		}
		return hits
	}
}

// Passed counts the packets that were delivered.
func (n *Net) Passed() int64 { return n.passed.Load() }

// carry takes packets from a host.
func (n *Net) carry(from *host) {
	buffer := make([]byte, 1<<16)
	for {
		size, err := from.port.Read(buffer)
		if err != nil {
			return
		}
		p, ok := read(buffer[:size])
		to := n.byAddress[p.to]
		if !ok || to.host == nil {
			continue
		}
		n.forward(direction{n.byAddress[p.from].name, to.name}, to.host, &p, buffer[:size])
	}
}

// forward decides what becomes of a packet. One that is not late is written at once.
func (n *Net) forward(d direction, to *host, p *packet, raw []byte) {
	f, copies := n.decide(d, p, len(raw), time.Now()), 1
	if f.double {
		copies = 2
	}
	if f.lost {
		return
	}
	if f.held != nil {
		f.after = held
	}
	if f.after == 0 {
		for range copies {
			n.write(to, raw)
		}
		return
	}
	raw = slices.Clone(raw)
	n.mu.Lock()
	for range copies {
		n.order++
		heap.Push(&n.late, lagging{time.Now().Add(f.after), n.order, to, raw, f.held})
	}
	n.mu.Unlock()
	n.rouse()
}

func (n *Net) decide(d direction, p *packet, size int, now time.Time) (f fate) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if pulse := n.pulses[d.from]; pulse != nil && p.target == pulse.port && p.payload > 0 {
		pulse.note(now)
	}
	dice := n.dice[d]
	if dice == nil {
		dice = rand.New(rand.NewPCG(n.seed, hash(d.from+">"+d.to)))
		n.dice[d] = dice
	}
	for _, r := range n.rules {
		if r.covers(d, p) {
			r.apply(&f, d, size, now, dice.Float64)
		}
	}
	return f
}

func (n *Net) write(to *host, raw []byte) {
	n.passed.Add(1)
	_, _ = to.port.Write(raw) // a full queue loses packets, as others do
}
