package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/coordination"
)

// Config configures a Server. A field is required unless it is optional or has a default.
type Config struct {
	// ID is this server's persistent id.
	ID fsm.ServerID
	// Version is optional. The status reports it.
	Version string
	// Listener accepts gRPC connections. The server closes it.
	Listener net.Listener
	// HTTP is optional. With it the client-facing methods are also served as JSON.
	HTTP HTTPConfig

	Backend Backend
	Leader  Leader
	// Coordinator creates the part that does the work for changefeeds.
	Coordinator func(coordination.Server) coordination.Coordinator
	// HistoryDir is optional. With it the server records history in that directory, whose parent must exist; see [Server.Applied].
	HistoryDir string

	Timers clock.Timers
	Logger hclog.Logger
	// ChangeLogger gets the audit records of changes, at the level info. It may delay their calls. The default is Logger.
	ChangeLogger hclog.Logger
	// Wall returns the wall clock in Unix milliseconds. Log entries carry it for display.
	Wall func() int64

	// Credentials secure incoming connections, and PeerCredentials those to other servers; default: plaintext.
	Credentials, PeerCredentials credentials.TransportCredentials
	// PeerDial opens connections to other servers; default: TCP.
	PeerDial func(ctx context.Context, address string) (net.Conn, error)

	// Tick and Heartbeat are the cluster's intervals, which Register returns to nodes.
	Tick, Heartbeat time.Duration
	// Limits bound request sizes and durations. Zero fields take their defaults.
	Limits Limits
}

// Limits bound request sizes and durations.
type Limits struct {
	// Command is the largest request that becomes one command, in bytes; default 256 KiB.
	Command int
	// Goodbye is the size limit of a Goodbye request, which lists all of a node's placements; default 8 MiB.
	Goodbye int
	// Batch is the largest number of operators in one AdmitBatch or AdmitMany; default 4,096.
	Batch int
	// Scan bounds the dispatchers scanned for one page of a list; default 200,000.
	Scan int
	// Streams bounds the concurrent calls on one connection; default 1,024.
	Streams uint32
	// Watchers bounds the concurrent Watch calls; default 10,000.
	Watchers int
	// WatchBuffer is the encoded size of the recent changes that all watchers share; default 4 MiB. They are kept decoded,
	// which takes several times as much memory.
	WatchBuffer int
	// Call is the timeout of a call without a deadline; default 10 s.
	Call time.Duration
	// Wait bounds one WaitOperator; default 30 s.
	Wait time.Duration
	// Hello is the timeout for a session's first message; default 5 s.
	Hello time.Duration
	// Stop is the grace period for in-flight calls at shutdown; default 2 s.
	Stop time.Duration
}

func (l Limits) withDefaults() Limits {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	if l.Command == 0 {
		l.Command = 256 << 10
	}
	if l.Goodbye == 0 {
		l.Goodbye = maxReceive
	}
	if l.Batch == 0 {
		l.Batch = 4096
	}
	if l.Scan == 0 {
		l.Scan = 200_000
	}
	if l.Streams == 0 {
		l.Streams = 1024
	}
	l.Watchers, l.WatchBuffer = cmp.Or(l.Watchers, 10_000), cmp.Or(l.WatchBuffer, 4<<20)
	set(&l.Call, 10*time.Second)
	set(&l.Wait, 30*time.Second)
	set(&l.Hello, 5*time.Second)
	set(&l.Stop, 2*time.Second)
	return l
}

// Validate returns an error if a required field is not set.
func (c *Config) Validate() error {
	for _, need := range []struct {
		set  bool
		name string
	}{
		{c.ID != "", "ID"},
		{c.Listener != nil, "Listener"},
		{c.Backend != nil, "Backend"},
		{c.Leader != nil, "Leader"},
		{c.Coordinator != nil, "Coordinator"},
		{c.Timers != nil, "Timers"},
		{c.Logger != nil, "Logger"},
		{c.Wall != nil, "Wall"},
		{c.Tick > 0, "Tick"},
		{c.Heartbeat > 0, "Heartbeat"},
	} {
		if !need.set {
			return errors.New("api server configuration: " + need.name + " is not set")
		}
	}
	return nil
}
