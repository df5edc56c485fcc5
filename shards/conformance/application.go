package conformance

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// settings is the JSON object in WEIR_CONFORMANCE, which the worker passes on to its library.
type settings map[string]any

// The events of the worker's callbacks.
const (
	onHandler = "handler"
	onStopped = "stopped"
	onWarmUp  = "warm-up"
	onDiscard = "discard"
	onClaim   = "claim"
	onConfirm = "confirm"
	onProbes  = "probes"
	onRoute   = "route"
	onLag     = "lag"
	onStream  = "stream"
	onArrived = "arrived"
	onAction  = "action"

	onCommitted   = "committed"
	onTransaction = "transaction"
	onTransacted  = "transacted"
)

// hold stands for a reply that is withheld until the check sets another.
const hold = "hold"

// callback names a function of the application, and the shard for which the library has called it.
type callback struct{ event, shard string }

// application decides what the worker's functions do. Each asks over HTTP, so a new check needs no change in the workers.
type application struct {
	replies map[callback]string // "ok" by default
	calls   map[callback][]url.Values
}

// ServeHTTP replies to a callback.
func (t *trial) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := callback{strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query().Get("shard")}
	var reply string
	t.do(func() {
		t.calls[key] = append(t.calls[key], r.URL.Query())
		reply = t.replies[key]
	})
	for reply == hold && r.Context().Err() == nil {
		time.Sleep(pollEvery)
		t.do(func() { reply = t.replies[key] })
	}
	if reply == "" {
		reply = "ok"
	}
	_, _ = io.WriteString(w, reply) // the worker may have given up the call
}

func (t *trial) reply(event, shard, reply string) {
	t.do(func() { t.replies[callback{event, shard}] = reply })
}

// countCalls requires mu.
func (a *application) countCalls(event, shard string) int {
	return len(a.calls[callback{event, shard}])
}

// awaitCall returns the parameters of the first call.
func (t *trial) awaitCall(event, shard string) (parameters url.Values) {
	t.await("make the callback "+event, func() bool { return t.countCalls(event, shard) > 0 })
	t.do(func() { parameters = t.calls[callback{event, shard}][0] })
	return parameters
}

// placeWith starts a shard, and returns once its function for the event has been called, which gets the reply.
func (t *trial) placeWith(event, shard, reply string) uint64 {
	t.reply(event, shard, reply)
	t.awaitLease()
	token := t.place(shard)
	t.awaitCall(event, shard)
	return token
}

func with(s settings) func(*trial) { return func(t *trial) { t.settings = s } }
