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
	"time"

	"golang.org/x/sys/unix"
)

// Own is the harness's host, where clients and databases run. Control is its second address, which no rule affects.
const (
	Own     = "clients"
	Control = "control"
)

// These constants give the last byte of an address. Hosts are numbered from 1, and a host's second address is secondOffset
// higher than its first.
const (
	secondOffset = 100
	ownByte      = 200
	controlByte  = 201
)

// Net is a set of hosts and the switch between them. It is safe for concurrent use.
type Net struct {
	hosts     []*host
	byAddress map[netip.Addr]endpoint
	seed      uint64
	running   sync.WaitGroup

	mu        sync.Mutex
	rules     []*rule
	random    map[direction]*rand.Rand
	late      delayQueue
	order     uint64
	sendTimes map[string]*SendTimes
	wake      chan struct{}
	closed    bool

	probing    sync.Mutex
	series     map[uint64]*series
	nextSeries uint64
}

// endpoint is the owner of an address.
type endpoint struct {
	name string
	host *host
}

// New creates the named hosts in addition to [Own]. The seed drives random rules such as packet loss. ports lists the ports
// available to [Net.Probe].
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
		return nil, errors.New("hosts require private namespaces: call Isolate first")
	}
	n := &Net{
		seed: seed, byAddress: map[netip.Addr]endpoint{}, random: map[direction]*rand.Rand{}, sendTimes: map[string]*SendTimes{},
		wake: make(chan struct{}, 1), series: map[uint64]*series{},
	}
	for i, name := range append([]string{Own}, names...) {
		h := &host{name: name, address: address(i), second: address(i + secondOffset)}
		if i == 0 {
			h.address, h.second = address(ownByte), address(controlByte)
			n.byAddress[h.second] = endpoint{Control, h}
		} else {
			n.byAddress[h.second] = endpoint{name, h}
		}
		n.hosts, n.byAddress[h.address] = append(n.hosts, h), endpoint{name, h}
		if err := h.open(ports); err != nil {
			return nil, errors.Join(fmt.Errorf("make host %s: %w", name, err), n.Close())
		}
	}
	for _, h := range n.hosts {
		h.probe.receive(n.recordArrival)
		n.running.Go(func() { n.forwardFrom(h) })
	}
	n.running.Go(n.deliverLate)
	return n, nil
}

// Close ends the switch. The namespaces end with the last process in them.
func (n *Net) Close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.wakeDelivery()
	var errs []error
	for _, h := range n.hosts {
		errs = append(errs, h.close())
	}
	n.running.Wait()
	return errors.Join(errs...)
}

// Address returns a host's IP address.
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

// On calls do in a host's network namespace, which its sockets and child processes inherit. do must stay on the calling
// goroutine.
func (n *Net) On(name string, do func() error) error {
	h := n.host(name)
	if h == nil {
		return fmt.Errorf("there is no host %q", name)
	}
	if h.namespace == nil {
		return do()
	}
	runtime.LockOSThread()
	home, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("open the current network namespace: %w", err)
	}
	defer unix.Close(home) //nolint:errcheck // read-only descriptor
	if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter host %s: %w", name, err)
	}
	err = do()
	if back := unix.Setns(home, unix.CLONE_NEWNET); back != nil {
		return errors.Join(err, fmt.Errorf("leave host %s: %w", name, back)) // the thread stays locked, so no other goroutine runs on it
	}
	runtime.UnlockOSThread()
	return err
}

// Apply installs rules atomically. lift removes them and returns the number of packets that each matched.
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
		n.wakeDelivery()
		hits := make([]int64, len(mine))
		for i, r := range mine {
			hits[i] = r.hits.Load()
		}
		return hits
	}
}

// forwardFrom forwards a host's outbound packets until its device is closed.
func (n *Net) forwardFrom(from *host) {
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

// forward applies the rules to a packet, then drops, delivers or queues it.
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
		heap.Push(&n.late, delayedPacket{time.Now().Add(f.after), n.order, to, raw, f.held})
	}
	n.mu.Unlock()
	n.wakeDelivery()
}

func (n *Net) decide(d direction, p *packet, size int, now time.Time) (f effect) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if times := n.sendTimes[d.from]; times != nil && p.target == times.port && p.payload > 0 {
		times.note(now)
	}
	random := n.random[d]
	if random == nil {
		random = rand.New(rand.NewPCG(n.seed, hash(d.from+">"+d.to)))
		n.random[d] = random
	}
	for _, r := range n.rules {
		if r.covers(d, p) {
			r.apply(&f, d, size, now, random.Float64)
		}
	}
	return f
}

func (n *Net) write(to *host, raw []byte) {
	_, _ = to.port.Write(raw) // a full queue drops packets, as in a real switch
}
