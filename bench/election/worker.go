package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
)

// worker campaigns for every shard and writes those that it has won.
type worker struct {
	node   string
	client *clientv3.Client
	ledger *ledger
	sinks  []*sink
	// verify makes the worker check its ownership with etcd before every write.
	verify bool
	// incarnation identifies the process.
	incarnation string
	// gate is held shared while a write checks the session, and exclusively while the session's end is timestamped. No write is
	// therefore recorded as allowed after that timestamp.
	gate sync.RWMutex
}

func work(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("agent", flag.ContinueOnError)
	node, servers, path := f.String("node", "", "name"), f.String("servers", "", "addresses"), f.String("ledger", "", "file")
	for _, name := range []string{"data", "cluster", "wait-for-name", "log-level"} {
		_ = f.String(name, "", "ignored")
	}
	_ = f.Bool("stop-on-stdin-eof", true, "ignored: the process dies with the harness")
	if err := f.Parse(args); err != nil {
		return err
	}
	w := &worker{node: *node, verify: os.Getenv(verifyEnv) == "1", incarnation: strconv.Itoa(os.Getpid())}
	var err error
	w.ledger, err = openLedger(*path, *node)
	if err != nil {
		return err
	}
	for shard := range shards {
		s, err := openSink(ctx, sinkFile(os.Getenv(sinksEnv), shard), os.Getenv(fenceEnv) == "1")
		if err != nil {
			return err
		}
		w.sinks = append(w.sinks, s)
	}
	w.client, err = clientv3.New(clientv3.Config{
		Endpoints: strings.Split(*servers, ","), DialTimeout: 2 * time.Second, DialKeepAliveTime: time.Second, DialKeepAliveTimeout: time.Second,
	})
	if err != nil {
		return fmt.Errorf("connect to etcd: %w", err)
	}
	for n := uint64(1); ctx.Err() == nil; n++ {
		if err := w.runSession(ctx, n); err != nil && ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "session:", err)
			pause(ctx, 200*time.Millisecond)
		}
	}
	return ctx.Err()
}

// numberedSession is an etcd session and its sequence number in this process.
type numberedSession struct {
	*concurrency.Session
	number uint64
}

// runSession campaigns and writes for the lifetime of one session. It does not wait for its goroutines, which no longer
// write but may be blocked in a call to etcd.
func (w *worker) runSession(ctx context.Context, number uint64) error {
	bounded, cancel := context.WithTimeout(ctx, 2*time.Second)
	lease, err := w.client.Grant(bounded, ttl)
	cancel()
	if err != nil {
		return err
	}
	session, err := concurrency.NewSession(w.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return err
	}
	if err := w.recordTransition("opened", number, history.Now()); err != nil {
		return err
	}
	alive, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(alive, session.Orphan) // stop the keepalives, so that the lease expires
	for shard := range shards {
		go func() {
			if err := w.own(alive, numberedSession{session, number}, shard); err != nil {
				fmt.Fprintf(os.Stderr, "shard %d: %v\n", shard, err)
			}
		}()
	}
	select {
	case <-session.Done():
	case <-ctx.Done():
	}
	w.gate.Lock()
	at := history.Now()
	w.gate.Unlock()
	return w.recordTransition("closed", number, at)
}

// recordTransition records the start or end of a session as a gate transition. etcd's library does not expose the lease
// deadline, so the time at which the end was noticed stands in for it.
func (w *worker) recordTransition(kind string, number uint64, at int64) error {
	return w.ledger.note(evidence.Line{
		Event: "gate", Incarnation: w.incarnation, Opening: number, Edge: kind, Reason: "SESSION", NoticedAt: at, Deadline: at + 1,
	})
}

// own campaigns for a shard, and writes it until the session ends or etcd reports that ownership is lost.
func (w *worker) own(ctx context.Context, session numberedSession, shard int) error {
	// Stagger the campaigns so that every worker wins some shards.
	number, _ := strconv.Atoi(strings.TrimPrefix(w.node, "n")) // any number would do
	pause(ctx, time.Duration((shard+number)%3)*500*time.Millisecond)
	election := concurrency.NewElection(session.Session, fmt.Sprintf("/shards/%d", shard))
	if err := election.Campaign(ctx, w.node); err != nil {
		return lost(ctx, err)
	}
	for n := uint64(1); ctx.Err() == nil; n++ {
		if w.verify {
			leads, err := w.leads(ctx, election)
			if err == nil && !leads {
				return nil
			}
			if err != nil { // ownership is unknown, so do not write
				pause(ctx, 50*time.Millisecond)
				continue
			}
		}
		if err := w.write(ctx, session, shard, election.Rev(), n); err != nil {
			return lost(ctx, err)
		}
		pause(ctx, betweenWrites)
	}
	return nil
}

// betweenWrites gives about ten writes per second per shard, matching the changefeeds.
const betweenWrites = 90 * time.Millisecond

// lost returns nil if the session has ended, and err otherwise.
func lost(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // errors after cancellation are expected
	}
	return err
}

// leads checks that the worker's election key still exists. The read is linearizable, but may be stale by the time it
// returns.
func (w *worker) leads(ctx context.Context, election *concurrency.Election) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	own := clientv3.Compare(clientv3.CreateRevision(election.Key()), "=", election.Rev())
	response, err := w.client.Txn(ctx).If(own).Commit()
	if err != nil {
		return false, err
	}
	return response.Succeeded, nil
}

// write writes a row if the session is alive. A rejection by the sink is only recorded; the session will end by itself.
func (w *worker) write(ctx context.Context, session numberedSession, shard int, revision int64, n uint64) error {
	line := evidence.Line{
		Event: "attempt", Incarnation: w.incarnation, Opening: session.number, Call: "write", Dispatcher: uint64(shard + 1),
		Epoch: strconv.FormatInt(revision, 10),
		Claim: n, Sink: "its database", Table: fmt.Sprintf("shard %d", shard), Begun: history.Now(),
	}
	if err := w.ledger.note(line); err != nil {
		return err
	}
	line.Event, line.Outcome = "outcome", "accepted"
	line.Allowed = w.allowed(session)
	var err error
	if line.Allowed == 0 {
		line.Outcome = "closed"
	} else {
		err = w.sinks[shard].write(ctx, revision, w.node)
	}
	line.Returned = history.Now()
	switch {
	case errors.Is(err, errStale):
		line.Outcome = "fenced"
	case err != nil:
		line.Outcome, line.Error = "failed", err.Error()
	}
	return w.ledger.note(line)
}

// allowed returns the time at which the session was observed alive, or 0 if it has ended.
func (w *worker) allowed(session numberedSession) int64 {
	w.gate.RLock()
	defer w.gate.RUnlock()
	select {
	case <-session.Done():
		return 0
	default:
		return history.Now()
	}
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}
