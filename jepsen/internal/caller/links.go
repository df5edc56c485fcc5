package caller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Server is one server of the cluster.
type Server struct{ ID, Address string }

// Links holds one client's connections to all servers, and the latest log time seen in a response.
type Links struct {
	servers []Server
	conns   []*grpc.ClientConn
	logTime atomic.Uint64
}

// Dial creates connections, which are established on first use. Nil credentials mean plaintext.
func Dial(
	servers []Server, creds credentials.TransportCredentials, dial func(ctx context.Context, network, address string) (net.Conn, error),
) (*Links, error) {
	if creds == nil {
		creds = insecure.NewCredentials()
	}
	l := &Links{servers: servers}
	for _, s := range servers {
		cc, err := grpc.NewClient("passthrough:///"+s.Address,
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }),
			grpc.WithTransportCredentials(creds),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, Jitter: 0.3, MaxDelay: 200 * time.Millisecond},
				MinConnectTimeout: time.Second,
			}))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("connect to %s: %w", s.Address, err), l.Close())
		}
		l.conns = append(l.conns, cc)
	}
	return l, nil
}

// Close closes the connections.
func (l *Links) Close() error {
	var errs []error
	for _, cc := range l.conns {
		errs = append(errs, cc.Close())
	}
	return errors.Join(errs...)
}

// Count is the number of servers.
func (l *Links) Count() int { return len(l.servers) }

// Server returns server i.
func (l *Links) Server(i int) Server { return l.servers[i] }

// Conn returns the connection to server i.
func (l *Links) Conn(i int) *grpc.ClientConn { return l.conns[i] }

// ready waits until connection i is established. If it returns false, no request was sent.
func (l *Links) ready(ctx context.Context, i int) bool {
	cc := l.conns[i]
	for {
		state := cc.GetState()
		switch state {
		case connectivity.Ready:
			return true
		case connectivity.Shutdown:
			return false
		case connectivity.Idle:
			cc.Connect()
		case connectivity.Connecting, connectivity.TransientFailure:
		}
		if !cc.WaitForStateChange(ctx, state) {
			return false
		}
	}
}

// LogTime returns the latest log time seen in a response.
func (l *Links) LogTime() uint64 { return l.logTime.Load() }

// observeLogTime raises the latest known log time to ms.
func (l *Links) observeLogTime(ms uint64) {
	for {
		known := l.logTime.Load()
		if known >= ms || l.logTime.CompareAndSwap(known, ms) {
			return
		}
	}
}
