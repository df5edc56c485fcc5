package shards

import (
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/weir-project/weir/api/client"
)

const (
	// usersPerConnection keeps a connection within a server's limit of 1,024 concurrent calls. Each worker or router has one stream,
	// and at times one further call.
	usersPerConnection = 400
	// concurrentAttempts limits how many of a connection's workers register at a time, and how many open a session. All of them do so at
	// a start and after an election. The first to succeed finds the leader for the rest.
	concurrentAttempts = 16
)

// connection is a client that the workers and routers of a process share.
type connection struct {
	*client.Client

	addresses            []string
	registering, opening *semaphore.Weighted

	users int // guarded by connections.mu
}

// connectionKey is equal for configurations that can share a connection.
type connectionKey struct {
	addresses string
	tls       TLSFiles
}

// connections holds the connections of a process.
type connections struct {
	mu   sync.Mutex
	open map[connectionKey][]*connection
}

// connect returns a connection to the configured cluster. The caller must call release once.
func (c Config) connect() (_ *connection, release func(), _ error) {
	config, err := c.clientConfig(os.Getenv)
	if err != nil {
		return nil, nil, err
	}
	if c.Dial != nil { // functions cannot be compared
		return new(connections).acquire(config)
	}
	return c.Process.connections.acquire(config)
}

func (p *connections) acquire(config client.Config) (_ *connection, release func(), _ error) {
	key := connectionKey{strings.Join(config.Addresses, " "), config.TLS}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.open[key], func(c *connection) bool { return c.users < usersPerConnection })
	if i < 0 {
		if len(p.open[key]) > 0 {
			config.Cluster = p.open[key][0].Cluster()
		}
		api, err := client.New(config)
		if err != nil {
			return nil, nil, err
		}
		if p.open == nil {
			p.open = map[connectionKey][]*connection{}
		}
		i = len(p.open[key])
		p.open[key] = append(p.open[key], &connection{
			Client: api, addresses: config.Addresses,
			registering: semaphore.NewWeighted(concurrentAttempts), opening: semaphore.NewWeighted(concurrentAttempts),
		})
	}
	c := p.open[key][i]
	c.users++
	return c, func() {
		if p.removeUser(key, c) {
			c.Close()
		}
	}, nil
}

func (p *connections) removeUser(key connectionKey, c *connection) (last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	if c.users > 0 {
		return false
	}
	p.open[key] = slices.DeleteFunc(p.open[key], func(other *connection) bool { return other == c })
	if len(p.open[key]) == 0 {
		delete(p.open, key)
	}
	return true
}
