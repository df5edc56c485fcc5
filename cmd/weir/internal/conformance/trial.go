package conformance

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	// patience is how long the worker gets for any reaction, beyond its lease. It only lengthens a check that fails.
	patience  = 10 * time.Second
	pollEvery = 5 * time.Millisecond
	// observeFor is how long a check watches for something that must not happen. It covers many writes.
	observeFor = 500 * time.Millisecond
)

// trial is one check with its own cluster and worker. A method that finds a problem ends the check's goroutine.
type trial struct {
	*cluster

	config  *Config
	address string
	done    <-chan struct{}
	worker  *worker
}

func runCheck(ctx context.Context, config *Config, k check) Result {
	result := Result{Name: k.name, Rule: k.rule}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		result.Problem = err.Error()
		return result
	}
	t := &trial{cluster: newCluster(), config: config, address: listener.Addr().String(), done: ctx.Done()}
	server := grpc.NewServer()
	t.register(server)
	defer server.Stop()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if k.prepare != nil {
			k.prepare(t.cluster)
		}
		t.start()
		go server.Serve(listener) //nolint:errcheck // the worker would fail to connect
		k.run(t)
		t.inOrder(func() {})
	}()
	<-ended
	t.do(func() { result.Problem = t.violation })
	if t.worker == nil {
		_ = listener.Close() // the server has not taken it
	} else if output := t.worker.close(); result.Problem != "" {
		result.Output = output
	}
	return result
}

func (t *trial) start() {
	env := append(slices.Clip(t.config.Env), "WEIR_SERVERS="+t.address, "WEIR_LOCK_DIR=off", "WEIR_TLS_CA=", "WEIR_TLS_CERT=", "WEIR_TLS_KEY=")
	w, err := startWorker(t.config.Command, env, func(line string) {
		t.do(func() { t.record(line, !t.renewedAt.IsZero()) })
	})
	if err != nil {
		t.fail("the worker cannot be started: %v", err)
	}
	t.worker = w
	t.inOrder = func(fn func()) { w.mark(func() { t.do(fn) }) }
}

func (t *trial) do(fn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fn()
}

func (t *trial) fail(format string, args ...any) {
	t.do(func() { t.violate(format, args...) })
	runtime.Goexit()
}

// poll returns whether the condition, which runs under mu, has come true in time.
func (t *trial) poll(limit time.Duration, condition func() bool) (holds bool) {
	for deadline := time.Now().Add(limit); ; time.Sleep(pollEvery) {
		var violated bool
		t.do(func() { holds, violated = condition(), t.violation != "" })
		select {
		case <-t.done:
			t.fail("the test was interrupted")
		default:
		}
		if violated {
			runtime.Goexit()
		}
		if holds || time.Now().After(deadline) {
			return holds
		}
	}
}

// await fails unless the worker does something. what completes "the worker did not".
func (t *trial) await(what string, condition func() bool) {
	var exited, holds bool
	t.poll(patience+t.leaseTime(), func() bool {
		exited = t.worker.hasExited() // first, because the worker may act and then exit
		holds = condition()
		return holds || exited
	})
	switch {
	case holds:
	case exited:
		t.fail("the worker did not %s, but ended with %v", what, t.worker.cmd.ProcessState)
	default:
		t.fail("the worker did not %s", what)
	}
}

func (t *trial) observe(d time.Duration) { t.poll(d, func() bool { return false }) }

func (t *trial) leaseTime() (lease time.Duration) {
	t.do(func() { lease = t.lease })
	return lease
}

func (t *trial) awaitLease() {
	t.await("open a session, and report an ack and an open gate in its heartbeats", func() bool {
		return t.lastHeartbeat().GetGateOpen() && t.lastHeartbeat().GetNewestAck() > 0
	})
}

// command sends an order from a newer state.
func (t *trial) command(kind weirv1.OrderKind, token uint64) {
	t.do(func() {
		t.index++
		t.order(kind, token, t.term, t.index)
	})
}

// place orders a start with a new token.
func (t *trial) place(shard string) (token uint64) {
	t.do(func() { token = t.newToken(shard) })
	t.command(weirv1.OrderKind_ORDER_KIND_START, token)
	return token
}

// own returns once the worker works on a shard.
func (t *trial) own(shard string) uint64 {
	t.awaitLease()
	token := t.place(shard)
	t.awaitWork(token)
	return token
}

// awaitWork waits for further writes.
func (t *trial) awaitWork(token uint64) {
	var before int
	t.inOrder(func() { before = t.placements[token].writes })
	t.await("report the shard as running", func() bool { return t.countReports(token, false) > 0 })
	t.await(fmt.Sprintf(`print "start SHARD TOKEN" once, and then "write SHARD TOKEN" repeatedly, for the token %d`, token), func() bool {
		return t.placements[token].starts > 0 && t.placements[token].writes >= before+2
	})
}

func (t *trial) awaitFinalReport(token uint64) {
	t.await("send a final report", func() bool { return t.countReports(token, true) > 0 })
}

func (t *trial) stop(token uint64) {
	t.command(weirv1.OrderKind_ORDER_KIND_STOP, token)
	t.awaitFinalReport(token)
}

// awaitLapse returns when the lease has certainly ended, because the worker has sent each heartbeat before it arrived. No valid ack
// may be sent meanwhile. cause completes the sentence of a violation.
func (t *trial) awaitLapse(cause string) {
	t.poll(2*t.leaseTime(), func() bool { return time.Since(t.renewedAt) > t.lease })
	t.inOrder(func() { t.barAll("after its lease had ended"+cause, 1) })
}

// endIncarnation is what an expiry or a restore looks like to the worker. It returns the next registration.
func (t *trial) endIncarnation(change func()) (next *weirv1.RegisterRequest) {
	var before int
	t.do(func() {
		before = len(t.registrations)
		t.incarnation = 0
		t.send(closing("STALE_INCARNATION"))
		change()
	})
	t.await("register again", func() bool { return len(t.registrations) > before })
	t.do(func() { next = t.registrations[before] })
	return next
}
