package client

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

// Config configures a Client. Zero fields take their defaults.
type Config struct {
	// Addresses of servers or of a load balancer in front of them, host:port; at least one.
	Addresses []string
	// OneCluster keeps the client with the first cluster that serves it, and Cluster with the one that has this id. It then passes over
	// the servers of other clusters, and reports them to Logger and to its own cluster. Calls fail with WRONG_CLUSTER only once such
	// servers have taken over all addresses.
	OneCluster bool
	Cluster    string
	// TLS enables mutual TLS. The files are reloaded when they change, until Close.
	TLS TLSFiles
	// Logger receives certificate reloads, expiry warnings and reports of other clusters; default: none.
	Logger hclog.Logger
	// Credentials are an alternative to TLS. With neither, connections are plaintext.
	Credentials credentials.TransportCredentials
	// Timers drives the backoff between attempts; default: system timers.
	Timers clock.Timers
	// By names the requester, for display. With mutual TLS, servers record the certificate's name instead.
	By string
	// Try is the timeout of one attempt at one server; default 1 s. It should be well below the call deadline. An attempt to read
	// continues beyond it for as long as the server responds to probes.
	Try time.Duration
	// OpenTry is how long opening a node session waits for one server before it also tries the next; default 200 ms.
	OpenTry time.Duration
	// Call bounds calls whose context has no deadline; default 15 s.
	Call time.Duration
	// BackoffMin and BackoffMax bound the backoff after a round in which every server failed; default 25 ms and 500 ms.
	BackoffMin, BackoffMax time.Duration
	// NewID generates request ids of at most 58 bytes; default: 130 random bits.
	NewID func() string
	// Dial opens connections; default: TCP with a timeout of 1 s. Its context lasts 20 s, which includes the TLS handshake.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

func (c Config) withDefaults() Config {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	set(&c.Try, time.Second)
	set(&c.OpenTry, 200*time.Millisecond)
	set(&c.Call, 15*time.Second)
	set(&c.BackoffMin, 25*time.Millisecond)
	set(&c.BackoffMax, 500*time.Millisecond)
	if c.Timers == nil {
		c.Timers = clock.SystemTimers{}
	}
	if c.NewID == nil {
		c.NewID = rand.Text
	}
	return c
}

// Validate returns an error if the configuration is invalid.
func (c *Config) Validate() error {
	if len(c.Addresses) == 0 {
		return errors.New("client configuration: no server address is given")
	}
	for _, a := range c.Addresses {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return errors.New("client configuration: server address " + a + " is not HOST:PORT")
		}
	}
	if c.TLS != (TLSFiles{}) && c.Credentials != nil {
		return errors.New("client configuration: set TLS or Credentials, not both")
	}
	if c.Try < 0 || c.OpenTry < 0 || c.Call < 0 || c.BackoffMin < 0 || c.BackoffMax < c.BackoffMin {
		return errors.New("client configuration: a duration is negative, or BackoffMax is less than BackoffMin")
	}
	return nil
}

// Client calls the servers of one cluster. It is safe for concurrent use.
//
// A Client is a grpc.ClientConnInterface, so the generated clients of package weirv1 can make any unary call through it. Its other
// methods are shorthands for common calls.
//
//	resp, err := weirv1.NewNodesClient(c).StartDrain(ctx, &weirv1.StartDrainRequest{Header: header, Name: "n1"})
//
// A failed call returns an *[Error], whose Class says whether the request may have been applied.
type Client struct {
	config  Config
	conns   *conns.Pool
	tls     *identity.Store
	finder  *finder
	pin     *clusterPin
	logTime logTimeCache
	retries *retryLimit
	// silent has the servers whose last attempt got no response, and abandoned those at which a session has ended that way.
	silent, abandoned silentServers

	knownMembers  knownMembers
	standby       standby
	discovering   sync.Once
	stopDiscovery func() // set by discovering
}

// New returns a client that connects on first use.
func New(config Config) (*Client, error) {
	config = config.withDefaults()
	if err := config.Validate(); err != nil {
		return nil, err
	}
	store, err := identity.Open(identity.Files(config.TLS), config.Logger)
	if e, ok := errors.AsType[*identity.Error](err); ok {
		err = (&Error{Class: Fault, Reason: e.Reason, Facts: map[string]string{}, Err: e}).saying(e.Parts())
	}
	if err != nil {
		return nil, err
	}
	if store != nil {
		config.Credentials = grpctls.New(store, nil)
	}
	c := &Client{
		config: config, tls: store, finder: newFinder(config.Addresses), retries: &retryLimit{slots: make(chan struct{}, retrySlots)},
		conns: conns.New(conns.Config{Credentials: config.Credentials, Dial: config.Dial}), pin: newClusterPin(&config),
	}
	c.conns.Prefetch(config.Addresses)
	return c, nil
}

// Close closes the connections. In-flight calls fail.
func (c *Client) Close() {
	c.discovering.Do(func() { c.stopDiscovery = func() {} })
	c.stopDiscovery()
	c.conns.Close()
	c.tls.Close()
}
