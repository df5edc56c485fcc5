package dispatcher_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A node needs a name, a Dialer, sources and sinks. With a real cluster, use NodeDialer from package api/client; see
// examples/embed for a complete program.
func ExampleNode() {
	ctx, stop := context.WithCancel(context.Background())
	node, err := dispatcher.New(dispatcher.Config{
		Node:    "worker-1",
		Dialer:  newExampleCluster(),
		Sources: func(string) (dispatcher.Source, error) { return twoRows{}, nil },
		Sinks:   func(string) (dispatcher.Sink, error) { return printer{written: stop}, nil },
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("ended:", node.Run(ctx)) // shuts down gracefully when ctx is done
	// Output:
	// claim public.t with token 0.7#1
	// write 2 rows, up to 5/rows
	// goodbye with 1 dispatcher at 5/rows
	// ended: <nil>
}

// printer is a sink that prints rows. It cannot check fencing tokens, so it declares a maximum write time.
type printer struct{ written func() }

func (printer) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{MaxWriteMS: 100}
}

func (p printer) Open(_ context.Context, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return &printing{printer: p, table: spec.Table}, nil
}

type printing struct {
	dispatcher.RowsOnly
	printer
	table dispatcher.TableName
}

// Claim cannot fence older writers. The sink stores no position, so it resumes at the ordered start.
func (p *printing) Claim(_ context.Context, token dispatcher.Token, start fsm.Position, allow func() error) (fsm.Position, error) {
	if err := allow(); err != nil {
		return start, err
	}
	fmt.Println("claim", p.table, "with token", token)
	return start, nil
}

// Write checks the lease immediately before its side effect.
func (p *printing) Write(_ context.Context, b dispatcher.Batch, allow func() error) error {
	if err := allow(); err != nil {
		return err
	}
	fmt.Println("write", len(b.Changes), "rows, up to", b.Resume)
	p.written()
	return nil
}

func (*printing) Close() error { return nil }

// twoRows is a source with one transaction.
type twoRows struct{ read *bool }

func (twoRows) Open(context.Context, dispatcher.SourceSpec) (dispatcher.Reader, error) {
	return twoRows{read: new(bool)}, nil
}

func (r twoRows) Next(context.Context) (dispatcher.Transaction, error) {
	if *r.read {
		return dispatcher.Transaction{}, io.EOF
	}
	*r.read = true
	return dispatcher.Transaction{Position: fsm.Position{TS: 5, Stage: fsm.StageRows}, Changes: []dispatcher.Change{
		{Op: dispatcher.OpUpsert, Key: "a"}, {Op: dispatcher.OpUpsert, Key: "b"},
	}}, nil
}

func (twoRows) Close() error { return nil }

// exampleCluster is a fake cluster that acknowledges every heartbeat and starts one dispatcher.
type exampleCluster struct {
	down   chan session.FromLeader
	closed chan struct{}
	once   sync.Once
}

func newExampleCluster() *exampleCluster {
	return &exampleCluster{down: make(chan session.FromLeader, 1000), closed: make(chan struct{})}
}

func (*exampleCluster) Register(context.Context, session.Registration) (session.Registered, error) {
	return session.Registered{Cluster: "example", Incarnation: 1, LeaseMS: 2000, Term: 1, Index: 1, TickMS: 100, HeartbeatMS: 250}, nil
}

func (c *exampleCluster) Open(context.Context, session.Hello) (session.NodeStream, error) {
	work := fsm.Work{
		Changefeed: "f", ChangefeedID: 1, Source: "two:rows", Sink: "terminal:", SinkMaxWriteMS: 100, Schema: "public", Table: "t",
	}
	c.down <- session.FromLeader{Orders: &session.Orders{Term: 1, Index: 2, Orders: []fsm.Order{
		{Kind: fsm.OrderStart, Dispatcher: 1, Epoch: 7, Work: work},
	}}}
	return c, nil
}

func (*exampleCluster) Goodbye(_ context.Context, g fsm.Goodbye) error {
	fmt.Println("goodbye with", len(g.Stopped), "dispatcher at", g.Stopped[0].Position)
	return nil
}

func (c *exampleCluster) Send(m session.FromNode) error {
	if m.Heartbeat != nil {
		c.down <- session.FromLeader{Ack: &session.Ack{Seq: m.Heartbeat.Seq, Term: 1, Index: 3}}
	}
	return nil
}

func (c *exampleCluster) Recv() (session.FromLeader, error) {
	select {
	case m := <-c.down:
		return m, nil
	case <-c.closed:
		return session.FromLeader{}, errors.New("the session is closed")
	}
}

func (c *exampleCluster) Close() { c.once.Do(func() { close(c.closed) }) }
