package service

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

// A response from an owner's address need not come from the owner's handler. Another program may have taken over the address, or the
// owner's router may have given the request to another handler. The sender therefore adds a ticket to each attempt. The receiving
// middleware checks the ticket, and returns it together with a verdict. That is the receipt.
//
// A receipt guards against accidents. Only TLS between workers guards against a server that forges one.

// ticket says for whom one attempt is meant.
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

// values returns the values of the ticket's header. Workers of two releases can share a group, so their form must not change.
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

func (t ticket) isFor(key string) bool { return t.key == digest(key) }

func (t ticket) names(s *shards.Shard) bool {
	return (t.shard == "" || t.shard == s.Name()) && (t.cluster == "" || t.cluster == (*worker.Shard)(s).Incarnation().Cluster)
}

func (t ticket) receipt(v verdict) string { return string(v) + " " + t.text }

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

// readReceipt returns the verdict on an attempt, and records whether the owner's address has proved to be right.
func (f *forwarder) readReceipt(to destination, values []string) verdict {
	for _, v := range []verdict{served, misdirected, otherKey} {
		if !slices.Contains(values, to.ticket.receipt(v)) {
			continue
		}
		if v == served {
			f.meter.Peers.Delivered(to.peer())
		}
		return v
	}
	return noReceipt
}
