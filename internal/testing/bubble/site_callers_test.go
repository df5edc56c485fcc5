package bubble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

const (
	// callEvery is the time between calls, which go to the keys in turn.
	callEvery      = 200 * time.Millisecond
	callerPatience = 30 * time.Second
	// nestedAfter is how long a handler works before it calls another key. It is below the 500 ms that a merge allows.
	nestedAfter = 400 * time.Millisecond
)

type streamKind string

const (
	idleSocket      streamKind = "idle-socket"
	stalledDownload streamKind = "stalled-download"
	eventStream     streamKind = "event-stream"
)

// traffic is what the callers of a service do, apart from plain calls.
type traffic struct {
	// nested makes half of the requests call another key.
	nested bool
	// hot gives key 0 as many further calls as all keys have together.
	hot bool
	// streams has the kind of one subscriber for each of the first keys.
	streams []streamKind
}

// callers send requests through a load balancer that knows which workers are up, or through a direct client. They never wait for a
// response before the next call, and repeat none.
type callers struct {
	app      *app
	balanced *http.Transport
	direct   http.RoundTripper
	running  sync.WaitGroup
	inFlight atomic.Int64
}

// runCallers runs the site with the callers of a service, until the given time after its troubles and then until the last response.
func (a *app) runCallers(calm time.Duration) {
	s := a.site
	s.t.Helper()
	dial := s.Net.Dialer("callers")
	client, err := service.NewClient(
		shards.Config{Group: a.name, Servers: s.Addresses(), Dial: dial, Lease: a.lease, Logger: logger("callers"), Process: &shards.Process{}},
		service.Options{DialPeer: dial})
	require.NoError(s.t, err)
	defer client.Close()
	c := &callers{app: a, direct: client.Transport(routingKey), balanced: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
	}}
	defer c.balanced.CloseIdleConnections()
	defer c.running.Wait()
	ctx, hangUp := context.WithCancel(context.Background())
	defer hangUp()
	s.runUntil(a.began)
	for key, kind := range a.traffic.streams {
		random := rand.New(rand.NewPCG(s.rand.Uint64(), 0))
		c.running.Go(func() {
			for pause(ctx, time.Second) {
				c.subscribe(ctx, random, key, kind)
			}
		})
	}
	for turn := 0; s.now()+time.Duration(turn)*callEvery < s.troublesEnd+calm; turn++ {
		s.at(s.now()+time.Duration(turn)*callEvery+s.between(0, callEvery), func() {
			c.send(ctx, turn%resizableKeys)
			if a.traffic.hot {
				c.send(ctx, 0)
			}
		})
	}
	s.runPastTroubles(calm + callEvery)
	for c.inFlight.Load() > 0 {
		s.runUntil(s.now() + time.Second)
	}
}

// choose returns the way of one request. The entry is nil for the direct client.
func (c *callers) choose(random *rand.Rand) (_ http.RoundTripper, entry *process) {
	entries := []*process{nil}
	c.app.change(func() {
		for _, p := range c.app.processes {
			if !p.hasEnded() && !p.silent && len(p.record.Ineligible) == 0 && p.record.Alive.From < c.app.site.now() {
				entries = append(entries, p)
			}
		}
	})
	entry = entries[random.IntN(len(entries))]
	if entry == nil {
		return c.direct, nil
	}
	return c.balanced, entry
}

func (p *process) asEntry() (id, url string) {
	if p == nil {
		return "", "http://direct/"
	}
	return p.id, "http://" + p.address + "/"
}

func (c *callers) send(ctx context.Context, key int) {
	random, keys := c.app.site.rand, []int{key}
	if c.app.traffic.nested && random.IntN(2) == 0 {
		// The first choice is in the same shard under most counts.
		keys = append(keys, []int{(key + 6) % resizableKeys, random.IntN(resizableKeys)}[random.IntN(2)])
	}
	transport, entry := c.choose(random)
	c.inFlight.Add(1)
	c.running.Go(func() {
		defer c.inFlight.Add(-1)
		ctx, cancel := context.WithTimeout(ctx, callerPatience)
		defer cancel()
		c.app.call(ctx, transport, entry, keys...)
	})
}

// call increments the first key, whose handler calls the second if there is one, and records the result.
func (a *app) call(ctx context.Context, transport http.RoundTripper, entry *process, keys ...int) availability.Call {
	id, url := entry.asEntry()
	call, index := availability.Call{From: a.site.now(), Entry: id}, 0
	for _, key := range keys {
		call.Keys = append(call.Keys, strconv.Itoa(key))
	}
	a.change(func() {
		index = len(a.served.calls)
		a.served.calls = append(a.served.calls, call)
	})
	url += fmt.Sprintf("?call=%d&key=%s", index, strings.Join(call.Keys, "&then="))
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	call.Outcome, call.Response = exchange(transport, request)
	call.To, call.Withdrawn = a.site.now(), errors.Is(ctx.Err(), context.Canceled)
	a.change(func() {
		call.Commits = a.served.calls[index].Commits
		a.served.calls[index] = call
	})
	return call
}

func exchange(transport http.RoundTripper, request *http.Request) (availability.Outcome, string) {
	var body []byte
	response, err := transport.RoundTrip(request)
	if err == nil {
		body, err = io.ReadAll(response.Body)
		_ = response.Body.Close()
	}
	switch text := strings.TrimSpace(string(body)); {
	case errors.Is(err, service.ErrNotExecuted):
		return availability.NotExecuted, err.Error()
	case err != nil:
		return availability.Unknown, err.Error()
	case response.StatusCode == http.StatusOK:
		return availability.Served, text
	case response.Header.Get(service.OutcomeHeader) != "":
		return availability.Outcome(response.Header.Get(service.OutcomeHeader)), text
	default:
		return availability.Failed, text
	}
}

// subscribe opens one stream, and returns when it has ended.
func (c *callers) subscribe(ctx context.Context, random *rand.Rand, key int, kind streamKind) {
	a := c.app
	transport, entry := c.choose(random)
	id, url := entry.asEntry()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(url, kind, "?key=", key), nil)
	if kind == idleSocket {
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return
	}
	defer func() { _ = response.Body.Close() }()
	switch {
	case response.StatusCode > http.StatusOK:
		return
	case kind == stalledDownload: // a caller that does not read cannot see the end, so only the harm to others is checked
		pause(ctx, 2*callerPatience)
		return
	case kind == idleSocket: // the transport ignores the context after an upgrade
		defer context.AfterFunc(ctx, func() { _ = response.Body.Close() })()
	}
	stream := availability.Stream{From: a.site.now(), Key: strconv.Itoa(key), Entry: id, Owner: response.Header.Get(ownerHeader)}
	_, _ = io.Copy(io.Discard, response.Body)
	stream.To = a.site.now()
	a.change(func() { a.served.streams = append(a.served.streams, stream) })
}
