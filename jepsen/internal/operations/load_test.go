//go:build nightly

package operations

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/changelog"
)

const (
	// fullRate is the number of requests a second that the full load offers. About five in six are admitted, because a move is
	// rejected while the dispatcher's previous one is running. A slow machine achieves less, which the tests only report.
	fullRate = 600
	// maxInFlight keeps a cluster that is slower than the load from building up a backlog without end.
	maxInFlight = 256
	// requestDeadline is long enough for any election, so only a cluster that makes no progress fails a request.
	requestDeadline = time.Minute
)

// load sends admission requests on a fixed schedule, as long as fewer than maxInFlight are unanswered.
type load struct {
	c           *testCluster
	rate, spans int
	// cancel stops the sending, and abort also ends the requests in flight.
	cancel, abort context.CancelFunc
	inFlight      sync.WaitGroup
	duration      time.Duration

	mu       sync.Mutex
	verdicts []verdict
	failures []error
}

// verdict is an acknowledged request. reason is empty if the operator was admitted.
type verdict struct {
	request, reason string
	index           uint64
	latency         time.Duration
}

func (c *testCluster) startFullLoad() *load {
	c.startWorkers()
	return c.startLoad(fullRate, 2*fullRate, 1, workers)
}

func (c *testCluster) startLightLoad() *load { return c.startLoad(lightRate, lightRate/5, 5, agents) }

// startLoad creates an idle changefeed and moves its dispatchers between nodes. racers is the number of consecutive requests
// for the same move. Each gets a durable verdict, and at most one wins.
func (c *testCluster) startLoad(rate, spans, racers int, nodes []string) *load {
	// Verification needs every verdict to be retained.
	c.weir("policy", "set", "keep_requests=1000000")
	log, err := changelog.Create(workPath("moved.wal2json"), changelog.MainTables(), 1)
	require.NoError(c.t, err)
	require.NoError(c.t, errors.Join(log.Touch(), log.Close()))
	c.createFileFeed("moved", "wal2json:"+workPath("moved.wal2json"), spans)
	dispatchers, api := c.awaitRunning("moved"), c.newClient()

	requests, abort := context.WithCancel(c.t.Context())
	sending, cancel := context.WithCancel(requests)
	l := &load{c: c, rate: rate, spans: spans, cancel: cancel, abort: abort}
	unanswered := make(chan struct{}, maxInFlight)
	l.inFlight.Go(func() {
		start := time.Now()
		for n := 0; sending.Err() == nil; n++ {
			due := start.Add(time.Duration(n) * time.Second / time.Duration(rate))
			time.Sleep(time.Until(due))
			move := n / racers
			slot, round := move%len(dispatchers), move/len(dispatchers)
			unanswered <- struct{}{}
			l.inFlight.Go(func() {
				l.send(requests, api, due, dispatchers[slot], nodes[(slot+round)%len(nodes)])
				<-unanswered
			})
		}
		l.duration = time.Since(start)
	})
	return l
}

// send measures the latency from the scheduled time, so that a late sender cannot hide an outage.
func (l *load) send(ctx context.Context, api *client.Client, due time.Time, dispatcher uint64, to string) {
	ctx, cancel := context.WithTimeout(ctx, requestDeadline)
	defer cancel()
	v := verdict{request: rand.Text()}
	admission, err := api.Admit(ctx, &weirv1.AdmitOperatorRequest{
		Header:   &weirv1.RequestHeader{RequestId: v.request},
		Operator: &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: dispatcher, FromAny: true, To: to},
	})
	v.index, v.latency = admission.GetIndex(), time.Since(due)
	if rejection, ok := errors.AsType[*client.Error](err); ok && rejection.Class == client.Rejected && rejection.Facts["index"] != "" {
		v.reason = rejection.Reason
		v.index, err = strconv.ParseUint(rejection.Facts["index"], 10, 64)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failures = append(l.failures, fmt.Errorf("sent at %s: %w", due.Format(time.StampMilli), err))
	} else {
		l.verdicts = append(l.verdicts, v)
	}
}

func (l *load) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.verdicts)
}

// runFor waits until the requests of so many more seconds have been acknowledged.
func (l *load) runFor(seconds int) {
	l.c.t.Helper()
	want := l.acknowledged() + seconds*l.rate
	eventually(l.c.t, func(_ context.Context, t *assert.CollectT) {
		require.GreaterOrEqual(t, l.acknowledged(), want, "acknowledged requests")
	})
}

func (l *load) stop() {
	l.cancel()
	l.inFlight.Wait()
}

// abandon stops the load without waiting for responses, which a cluster without a quorum would never send.
func (l *load) abandon() {
	l.abort()
	l.inFlight.Wait()
}

// finish stops the load and checks that every request was acknowledged and is still recorded.
func (l *load) finish(t *testing.T) {
	l.stop()
	reasons, latencies := map[string]int{}, []time.Duration{}
	for _, v := range l.verdicts {
		reasons[v.reason]++
		latencies = append(latencies, v.latency.Round(time.Millisecond))
	}
	slices.Sort(latencies)
	n := len(latencies)
	t.Logf("%d requests in %.1f s, %d failed; latency: median %v, p99 %v, maximum %v",
		n+len(l.failures), l.duration.Seconds(), len(l.failures), latencies[n/2], latencies[n*99/100], latencies[n-1])
	if len(l.failures) > 0 {
		t.Errorf("first failure: %v\nlast failure: %v", l.failures[0], l.failures[len(l.failures)-1])
	}
	t.Logf("per second: %d requests due, %.0f acknowledged, %.0f operators admitted",
		l.rate, float64(n)/l.duration.Seconds(), float64(reasons[""])/l.duration.Seconds())
	// Every dispatcher's first move can be admitted on its own. More admissions show that moves also finish.
	count(t, "operators admitted", reasons[""], l.spans+1)
	delete(reasons, "")
	t.Logf("rejections: %v", reasons)
	kept, _ := l.verify(math.MaxUint64)
	count(t, "acknowledged verdicts found unchanged", kept, max(n, 10*l.rate))
}

// verify checks that the cluster holds exactly the acknowledged verdicts up to a log index.
func (l *load) verify(upTo uint64) (kept, absent int) {
	var readers sync.WaitGroup
	var wrong []string
	for part := range slices.Chunk(l.verdicts, len(l.verdicts)/64+1) {
		readers.Go(func() {
			for _, v := range part {
				resp, err := l.c.api.ExplainRequest(l.c.t.Context(), v.request, nil)
				rejection, _ := errors.AsType[*client.Error](err)
				got := resp.GetVerdict()
				l.mu.Lock()
				switch {
				case v.index <= upTo && got.GetIndex() == v.index && got.GetAccepted() == (v.reason == "") &&
					(got.GetAccepted() || got.GetReason() == v.reason):
					kept++
				case v.index > upTo && rejection != nil && rejection.Class == client.Rejected:
					absent++
				default:
					wrong = append(wrong, fmt.Sprintf("acknowledged %+v, found %v (%v)", v, got, err))
				}
				l.mu.Unlock()
			}
		})
	}
	readers.Wait()
	require.Empty(l.c.t, wrong[:min(len(wrong), 3)], "%d verdicts differ", len(wrong))
	return kept, absent
}
