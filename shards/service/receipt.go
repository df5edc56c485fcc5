package service

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A response from an owner's address need not come from the owner's handler. Another program may have taken over the address, or the
// owner's router may have given the request to another handler. The sender therefore adds a ticket to each attempt. The receiving
// middleware checks the ticket, and returns it together with a verdict. That is the receipt.
//
// A receipt guards against accidents. Only TLS between workers guards against a server that forges one.

// ticket says for whom one attempt is meant. From a sender of release 0.4.0, it has only the group.
type ticket struct {
	group string
	// shard and cluster match any if they are empty.
	shard, cluster string
	// key is a digest, because keys can be long or confidential.
	key     string
	nesting nesting
	origin  origin
	// text is the encoded ticket. It includes a random id, so that a cached response cannot pass for that of another attempt.
	text string
}

func newTicket(cluster, group, shard, key string, n nesting, from origin) ticket {
	t := ticket{group: group, shard: shard, cluster: cluster, key: digest(key), nesting: n, origin: from}
	id := strconv.FormatUint(rand.Uint64(), 36) //nolint:gosec // it is no secret
	t.text = id + "/" + group + "/" + url.QueryEscape(t.shard) + "/" + t.key + "/" + url.QueryEscape(t.cluster) + "/" + string(n) + "/" + string(from)
	return t
}

func digest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:8])
}

// values returns the values of the ticket's header. Release 0.4.0 reads the first, and hides both from the application.
func (t ticket) values() []string { return []string{t.group, t.text} }

// parseTicket is the inverse of values. It returns false for a request that nobody has routed yet.
func parseTicket(values []string) (t ticket, routed bool) {
	if len(values) == 0 {
		return ticket{}, false
	}
	group, rest, _ := strings.Cut(strings.Join(values, ","), ",") // a proxy may have joined them already
	text, _, _ := strings.Cut(strings.TrimSpace(rest), ",")
	t.group = group
	if parts := strings.Split(text, "/"); len(parts) >= 5 {
		t.shard, _ = url.QueryUnescape(parts[2]) // the key alone decides if this fails
		t.cluster, _ = url.QueryUnescape(parts[4])
		t.key, t.text = parts[3], text
		if len(parts) > 5 {
			t.nesting = nesting(parts[5])
		}
		if len(parts) > 6 {
			t.origin = origin(parts[6])
		}
	}
	return t, true
}

func (t ticket) isFor(key string) bool { return t.text == "" || t.key == digest(key) }

func (t ticket) names(s *shards.Shard) bool {
	return (t.shard == "" || t.shard == s.Name()) && (t.cluster == "" || t.cluster == (*worker.Shard)(s).Incarnation().Cluster)
}

func (t ticket) receipt(v verdict) string {
	if t.text == "" {
		return string(v)
	}
	return string(v) + " " + t.text
}

// verdict is what the receiving middleware has done with a routed request.
type verdict string

const (
	noReceipt verdict = ""
	// served means that the response is the result of the request.
	served verdict = "served"
	// misdirected means that the receiver does not own the shard.
	misdirected verdict = "misdirected"
	// otherKey means that the receiver has found another key in the request than the sender has.
	otherKey verdict = "other-key"
)

var (
	errMisdirected = errors.New("the server at its address does not own the shard")
	errNoReceipt   = errors.New("without a receipt from the service's middleware")
	errOtherKey    = errors.New("finds another key in the request; the key function must return the same result for the sender and the owner")
)

// refusal returns the error of an attempt that the receiver has not executed.
func (v verdict) refusal(to destination) error {
	if v == otherKey {
		return fmt.Errorf("%w: worker %s %w", ErrNotExecuted, to.Node, errOtherKey)
	}
	return &undelivered{errMisdirected}
}

func missingReceipt(to destination, response string) error {
	return fmt.Errorf("%w: the address of worker %s has responded with %s, but %w; "+
		"check that the worker still has that address, and that its router and outer middleware pass the request on",
		ErrOutcomeUnknown, to.Node, response, errNoReceipt)
}

// brokenConnection returns the error of an attempt that got no response.
func brokenConnection(cause error) error {
	return fmt.Errorf("%w: the owner may have executed the request, which has ended %w: %w", ErrOutcomeUnknown, errNoReceipt, cause)
}

func (f *forwarder) readReceipt(to destination, values []string) verdict {
	v := f.receipts.read(to, values)
	if v == served || v == noReceipt && !f.receipts.required(to) {
		f.meter.Peers.Delivered(to.peer())
	}
	return v
}

// receipts checks the receipts that a sender gets. Workers of release 0.4.0 return no tickets, so it has to know which owners do. From
// feature level 6 on, the router says so. Below that, an owner's first receipt shows it.
type receipts struct {
	seen sync.Map // by shard name, the token of the last owner that has returned a ticket
}

func (r *receipts) required(to destination) bool {
	if to.Receipts {
		return true
	}
	token, _ := r.seen.Load(to.Shard)
	return token == to.Token
}

// read returns the verdict of the receipt for an attempt.
func (r *receipts) read(to destination, values []string) verdict {
	for _, value := range values {
		word, text, _ := strings.Cut(value, " ")
		switch v := verdict(word); {
		case v != served && v != misdirected && v != otherKey:
		case text == to.ticket.text:
			if v == served && !r.required(to) {
				r.seen.Store(to.Shard, to.Token)
			}
			return v
		case text == "" && (v == misdirected || !r.required(to)): // from release 0.4.0
			return v
		}
	}
	return noReceipt
}
