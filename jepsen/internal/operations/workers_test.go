//go:build nightly

package operations

//nolint:depguard // these nodes embed the worker library, as a user's program does
import (
	"context"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

var workers = []string{"w1", "w2", "w3"}

// startWorkers runs nodes inside the test process. They do no I/O for the changefeed "moved", because one SQLite file
// cannot take hundreds of claims a second. They replicate any other changefeed like an agent.
func (c *testCluster) startWorkers() {
	source, err := wal2json.New(wal2json.Config{Poll: func() (<-chan time.Time, func()) {
		ticker := time.NewTicker(50 * time.Millisecond)
		return ticker.C, ticker.Stop
	}})
	require.NoError(c.t, err)
	system := clock.System()
	sink, err := sqlite.New(sqlite.Config{Clock: func() int64 { return int64(system.Now().Boot) }, Timers: clock.SystemTimers{}})
	require.NoError(c.t, err)
	for _, name := range workers {
		api, err := client.New(client.Config{Addresses: c.addresses(founders), TLS: c.tls(name + ".agent")})
		require.NoError(c.t, err)
		c.t.Cleanup(api.Close)
		node, err := dispatcher.New(dispatcher.Config{
			Node: fsm.NodeName(name), Dialer: api.NodeDialer(),
			SourceSchemes: []string{"wal2json"}, SinkSchemes: []string{"sqlite"},
			Sources: ifMoved[dispatcher.Source](idleSource{}, source), Sinks: ifMoved[dispatcher.Sink](nullSink{}, sink),
		})
		require.NoError(c.t, err)
		exited := make(chan error, 1)
		go func() { exited <- node.Run(c.t.Context()) }()
		c.t.Cleanup(func() { assert.NoError(c.t, <-exited, name) })
	}
	c.awaitNodes(workers)
}

func ifMoved[T any](moved, other T) func(string) (T, error) {
	return func(uri string) (T, error) {
		if strings.Contains(uri, workPath("moved.")) {
			return moved, nil
		}
		return other, nil
	}
}

type idleSource struct{}

func (s idleSource) Open(context.Context, dispatcher.SourceSpec) (dispatcher.Reader, error) {
	return s, nil
}

func (idleSource) Next(ctx context.Context) (dispatcher.Transaction, error) {
	<-ctx.Done()
	return dispatcher.Transaction{}, ctx.Err()
}

func (idleSource) Close() error { return nil }

type nullSink struct{ dispatcher.RowsOnly }

func (s nullSink) Open(context.Context, dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return s, nil
}

func (nullSink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true}
}

func (nullSink) Claim(_ context.Context, _ dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	return start, allow()
}

func (nullSink) Write(_ context.Context, _ dispatcher.Batch, allow func() error) error {
	return allow()
}

func (nullSink) Close() error { return nil }
