package plane

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// Record binds a request id to a command line. The state machine only knows the request that a command line produced, and
// that depends on the source and on the cluster's state at the time.
type Record struct {
	// Fingerprint identifies the command line.
	Fingerprint string `json:"fingerprint"`
	// Rejection is set if the cluster rejected a read that the command needed, so that no request was sent.
	Rejection *Rejection `json:"rejection,omitempty"`
	// RequestTimeMS is the request time under which the record was stored.
	RequestTimeMS uint64 `json:"-"`
}

// Rejection is a stored error of class Rejected.
type Rejection struct {
	Reason string            `json:"reason"`
	Text   string            `json:"text"`
	Facts  map[string]string `json:"facts"`
}

// Records stores one Record per request id for the length of the deduplication window.
type Records interface {
	// PutRecord fails with REQUEST_ID_REUSED if the id has a different record.
	PutRecord(ctx context.Context, h *weirv1.RequestHeader, r Record) error
	// Record returns the zero Record if the id has none.
	Record(ctx context.Context, id string) (Record, error)
}

// A record is stored as a request that changes nothing: ClearDrain for a node that does not exist, whose name is the
// record. The deduplication table keeps the rejection, which repeats the name. This gives the record the replication,
// atomicity and lifetime of the request's own verdict, at every feature level and with servers of every release.
const recordPrefix = "(request record) "

// recordID is hashed because a request id may already have the maximum length.
func recordID(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("record-%x", sum[:16])
}

// PutRecord implements Records.
func (c connected) PutRecord(ctx context.Context, h *weirv1.RequestHeader, r Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the request record: %w", err)
	}
	header := &weirv1.RequestHeader{RequestId: recordID(h.GetRequestId()), RequestTimeMs: h.GetRequestTimeMs(), By: h.GetBy()}
	_, err = c.ClearDrain(ctx, header, recordPrefix+string(text))
	switch client.Reason(err) {
	case "UNKNOWN_NODE":
		return nil
	case "OUTCOME_UNKNOWN": // only the record is in doubt
		return &Error{Class: NotReached, Reason: "DEADLINE", Err: err, Text: "the cluster did not respond in time and the command was not sent; try again"}
	default:
		return err
	}
}

// Record implements Records.
func (c connected) Record(ctx context.Context, id string) (Record, error) {
	resp, err := c.ExplainRequest(ctx, recordID(id), nil)
	if client.Reason(err) == "UNKNOWN_REQUEST" {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	r := Record{RequestTimeMS: resp.GetRequestTimeMs()}
	text := strings.TrimPrefix(resp.GetVerdict().GetFacts()["node"], recordPrefix)
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Record{}, fmt.Errorf("decode the record of request %s: %w; use a new request id", id, err)
	}
	return r, nil
}
