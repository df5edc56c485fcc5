// Package dialer opens TCP connections between Weir's processes without letting name resolution use up the dial deadline.
//
// Dial deadlines are about a second, so that a dead server is skipped quickly. A lookup takes five seconds when the first
// name server is silent, so a lookup inside that deadline would never finish. Lookups therefore run in the background and
// outlive the dial that started them, and a host's last good addresses stay in use until a later lookup succeeds.
package dialer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// lookupTimeout allows for several silent name servers, each of which costs 5 s.
	lookupTimeout = time.Minute
	// lookupPause is the minimum time between two lookups of a host. A dead server is dialed much more often.
	lookupPause = 500 * time.Millisecond
	// headStart is how long a dial waits for a new lookup before it uses the last good addresses. A healthy name server
	// responds sooner, so a host that has moved is dialed at its new address.
	headStart = 50 * time.Millisecond
	// maxHosts bounds the cache.
	maxHosts = 256
)

// LookupError means that a host has no known address.
type LookupError struct {
	Host string
	// Err is why the last lookup failed. It is nil while the first lookup is running.
	Err error
}

// Error describes the lookup and what to check.
func (e *LookupError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("the DNS lookup of %s has not finished; check the name servers in /etc/resolv.conf", e.Host)
	}
	return fmt.Sprintf("the DNS lookup of %s failed: %v", e.Host, e.Err)
}

// Unwrap returns the resolver's error.
func (e *LookupError) Unwrap() error { return e.Err }

// Dialer dials host:port addresses. It is safe for concurrent use.
type Dialer struct {
	lookup  func(ctx context.Context, host string) ([]string, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)

	lifetime context.Context //nolint:containedctx // lookups outlive the dials that start them
	cancel   context.CancelFunc

	mu    sync.Mutex // guards hosts and their fields
	hosts map[string]*host
}

// host is the state of one name.
type host struct {
	addresses []string // from the last successful lookup
	err       error    // of the last lookup
	// done is closed when the latest lookup ends. usable is closed then too, or earlier if the lookup outlasts headStart.
	done, usable <-chan struct{}
	busy         bool // a lookup or the pause after it is in progress
}

// New returns a dialer that uses the system's resolver.
func New() *Dialer {
	d := &Dialer{lookup: net.DefaultResolver.LookupHost, connect: new(net.Dialer).DialContext, hosts: map[string]*host{}}
	d.lifetime, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close cancels the lookups in progress. It does not affect open connections.
func (d *Dialer) Close() { d.cancel() }

// Dial connects to address. If the host's addresses are not known when ctx ends, it returns a *[LookupError]; the lookup
// continues, and a later call uses its result.
func (d *Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	name, port, isName := splitName(address)
	if !isName {
		return d.connect(ctx, "tcp", address)
	}
	h, ready := d.refresh(name)
	select {
	case <-ready:
	case <-ctx.Done():
	}
	addresses, err := d.addressesOf(name, h)
	if err != nil {
		return nil, err
	}
	return d.connectAny(ctx, addresses, port)
}

// Prefetch starts a lookup unless the host's addresses are known. Call it for servers that will be dialed only after a
// failure, when there is no time to wait for a name server.
func (d *Dialer) Prefetch(address string) {
	name, _, isName := splitName(address)
	if isName && d.Unresolved(address) != nil {
		d.refresh(name)
	}
}

// Unresolved returns a *[LookupError] if the host of address is a name without a known address, and otherwise nil.
func (d *Dialer) Unresolved(address string) error {
	name, _, isName := splitName(address)
	if !isName {
		return nil
	}
	d.mu.Lock()
	h := d.hosts[name]
	d.mu.Unlock()
	if h == nil {
		return &LookupError{Host: name}
	}
	_, err := d.addressesOf(name, h)
	return err
}

// splitName splits an address whose host needs a lookup. Malformed addresses are left for the connect call to report.
func splitName(address string) (name, port string, isName bool) {
	name, port, err := net.SplitHostPort(address)
	if err != nil || name == "" {
		return "", "", false
	}
	_, err = netip.ParseAddr(name)
	return name, port, err != nil
}

func (d *Dialer) addressesOf(name string, h *host) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(h.addresses) == 0 {
		return nil, &LookupError{Host: name, Err: h.err}
	}
	return h.addresses, nil
}

// refresh starts a lookup unless one is running or has just ended. It returns the channel that a dial should wait for.
func (d *Dialer) refresh(name string) (*host, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.hosts[name]
	if h == nil {
		d.makeRoom()
		h = &host{}
		d.hosts[name] = h
	}
	if !h.busy {
		d.startLookup(name, h)
	}
	if len(h.addresses) == 0 {
		return h, h.done
	}
	return h, h.usable
}

// makeRoom evicts an arbitrary host from a full cache. Requires d.mu.
func (d *Dialer) makeRoom() {
	for name := range d.hosts {
		if len(d.hosts) < maxHosts {
			return
		}
		delete(d.hosts, name)
	}
}

// startLookup looks a host up in the background. Requires d.mu.
func (d *Dialer) startLookup(name string, h *host) {
	lookup, endLookup := context.WithTimeout(d.lifetime, lookupTimeout)
	early, endHeadStart := context.WithTimeout(lookup, headStart)
	done := make(chan struct{})
	h.busy = true
	h.done = done
	h.usable = early.Done()
	go func() {
		addresses, err := d.lookup(lookup, name)
		d.mu.Lock()
		h.err = err
		if err == nil {
			h.addresses = addresses
		}
		d.mu.Unlock()
		close(done)
		endHeadStart()
		endLookup()

		pause, endPause := context.WithTimeout(d.lifetime, lookupPause)
		defer endPause()
		<-pause.Done()
		d.mu.Lock()
		defer d.mu.Unlock()
		h.busy = false
	}()
}
