package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	// patience is how long the worker gets for any reaction, beyond its lease. It only lengthens a check that fails.
	patience  = 10 * time.Second
	pollEvery = 5 * time.Millisecond
	// startWithin is added for the first call, because interpreters that start at the same time compete for the CPU.
	startWithin = 20 * time.Second
	// observeFor is how long a check watches for something that must not happen. It covers many writes.
	observeFor  = 500 * time.Millisecond
	repeatEvery = 200 * time.Millisecond
)

// trial is one check with its own cluster and worker. A method that finds a problem ends the check's goroutine.
type trial struct {
	*cluster
	application

	config *Config
	done   <-chan struct{}
	worker *worker
	dir    string // temporary

	// A check may prepare these.
	settings    settings
	env         []string
	configured  int // how many of the servers are in WEIR_SERVERS
	credentials credentials.TransportCredentials
}

func runCheck(ctx context.Context, config *Config, k check) Result {
	t := &trial{
		cluster: newCluster(), config: config, done: ctx.Done(), configured: 1, credentials: insecure.NewCredentials(),
		replies: map[callback]string{}, calls: map[callback][]url.Values{},
	}
	result := Result{Name: k.name, Rule: k.rule}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		t.run(ctx, k, &result.Output)
	}()
	<-ended
	t.do(func() { result.Problem = t.violation })
	if result.Problem == "" {
		result.Output = ""
	}
	return result
}

// run sets output even if the check ends the goroutine.
func (t *trial) run(ctx context.Context, k check, output *string) {
	var err error
	t.dir, err = os.MkdirTemp("", "weir-conformance-")
	t.must(err)
	defer os.RemoveAll(t.dir) //nolint:errcheck // it is temporary
	ctx, closeListeners := context.WithCancel(ctx)
	defer closeListeners()
	first, second, callbacks := t.listen(ctx), t.listen(ctx), t.listen(ctx)
	t.servers = [2]server{{address: first.Addr().String()}, {address: second.Addr().String()}}
	if k.prepare != nil {
		k.prepare(t)
	}
	api := grpc.NewServer(grpc.Creds(t.credentials), grpc.UnaryInterceptor(t.intercept))
	t.register(api)
	defer api.Stop()
	web := &http.Server{Handler: t, ReadHeaderTimeout: patience}
	defer web.Close() //nolint:errcheck // the check is over
	t.start("http://" + callbacks.Addr().String())
	defer func() { *output = t.worker.close() }()
	go api.Serve(recordingListener{first, t.cluster, &t.servers[0]})  //nolint:errcheck // the worker would fail to connect
	go api.Serve(recordingListener{second, t.cluster, &t.servers[1]}) //nolint:errcheck // likewise
	go web.Serve(callbacks)                                           //nolint:errcheck // likewise
	t.poll(startWithin, func() bool { return t.servers[0].visits+t.servers[1].visits+t.handshakes > 0 || t.worker.hasExited() })
	k.run(t)
	t.inOrder(func() {})
}

// listen returns a listener that lasts as long as the context.
func (t *trial) listen(ctx context.Context) net.Listener {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	t.must(err)
	context.AfterFunc(ctx, func() { _ = listener.Close() }) // its server may have closed it
	return listener
}

func (t *trial) start(callbacks string) {
	all := settings{"callbacks": callbacks, "lease_ms": 2000}
	maps.Copy(all, t.settings)
	encoded, err := json.Marshal(all)
	t.must(err)
	addresses := t.servers[0].address
	if t.configured > 1 {
		addresses += "," + t.servers[1].address
	}
	t.env = slices.Concat(t.config.Env, []string{
		"WEIR_SERVERS=" + addresses, "WEIR_CONFORMANCE=" + string(encoded), "WEIR_LOCK_DIR=off", "WEIR_TLS_CA=", "WEIR_TLS_CERT=", "WEIR_TLS_KEY=",
	}, t.env)
	w, err := startWorker(t.config.Command, t.env, func(line string) {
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

func (t *trial) must(err error) {
	if err != nil {
		t.fail("the check cannot be run: %v", err)
	}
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

// repeat is like await, and meanwhile retransmits a message, as a leader does.
func (t *trial) repeat(what string, send func(), condition func() bool) {
	var sent time.Time
	t.await(what, func() bool {
		if condition() {
			return true
		}
		if time.Since(sent) >= repeatEvery {
			sent = time.Now()
			send()
		}
		return false
	})
}

// forbid fails if the worker does something soon. what completes "the worker has".
func (t *trial) forbid(what string, condition func() bool) {
	if t.poll(observeFor, condition) {
		t.fail("the worker has %s", what)
	}
}

// awaitFailure waits for the exit after an error. A worker that has never called a server has failed for another reason.
func (t *trial) awaitFailure() {
	t.await("call a server", func() bool { return t.servers[0].visits > 0 })
	t.await("exit", t.worker.hasExited)
	if t.worker.cmd.ProcessState.Success() {
		t.fail("the worker has exited with status 0 after an error")
	}
}

func (t *trial) awaitHeartbeats(n int) {
	t.do(func() { n += len(t.heartbeats) })
	t.await("keep sending heartbeats", func() bool { return len(t.heartbeats) >= n })
}

// replaceSession runs cause under mu, and waits for the next session.
func (t *trial) replaceSession(cause func()) {
	var before int
	t.do(func() {
		before = t.sessions
		cause()
	})
	t.await("open a new session", func() bool { return t.sessions > before })
}

// beginOutage withholds acks, and returns when the lease has ended.
func (t *trial) beginOutage() {
	t.do(func() { t.withholdsAcks = true })
	t.awaitLapse("")
}

func (t *trial) endOutage() { t.do(func() { t.withholdsAcks = false }) }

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

func (t *trial) awaitFinalReport(token uint64) (report *weirv1.PlacementReport) {
	t.await("send a final report", func() bool {
		return slices.ContainsFunc(t.reports, func(r *weirv1.PlacementReport) bool {
			report = r
			return r.GetPlacement().GetEpoch() == token && isFinal(r)
		})
	})
	return report
}

func (t *trial) awaitReason(token uint64, reason string) *weirv1.PlacementReport {
	report := t.awaitFinalReport(token)
	if report.GetReason() != reason {
		t.fail("the final report has the reason %q instead of %q", report.GetReason(), reason)
	}
	return report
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
