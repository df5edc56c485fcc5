package cli

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
)

// requestRecord binds a request id to a command line. The state machine only knows the request that a command line produced, and
// that depends on the source and on the cluster's state at the time.
type requestRecord struct {
	// Fingerprint identifies the command line.
	Fingerprint string `json:"fingerprint"`
	// Rejection is set if the cluster rejected a read that the command needed, so that no request was sent.
	Rejection *storedRejection `json:"rejection,omitempty"`
	// RequestTimeMS is the request time under which the record was stored.
	RequestTimeMS uint64 `json:"-"`
}

// storedRejection is an error of class Rejected.
type storedRejection struct {
	Reason  string            `json:"reason"`
	Message string            `json:"text"`
	Facts   map[string]string `json:"facts"`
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

// putRecord stores r for the length of the deduplication window. It fails with REQUEST_ID_REUSED if the id has a different record.
func putRecord(ctx context.Context, api *client.Client, h *weirv1.RequestHeader, r requestRecord) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the request record: %w", err)
	}
	header := &weirv1.RequestHeader{RequestId: recordID(h.GetRequestId()), RequestTimeMs: h.GetRequestTimeMs(), By: h.GetBy()}
	_, err = weirv1.NewNodesClient(api).ClearDrain(ctx, &weirv1.ClearDrainRequest{Header: header, Name: recordPrefix + string(text)})
	switch client.Reason(err) {
	case "UNKNOWN_NODE":
		return nil
	case "OUTCOME_UNKNOWN": // only the record is in doubt
		return &client.Error{
			Class: client.NotProposed, Reason: "DEADLINE", Err: err,
			Message: "the cluster did not respond in time and the command was not sent; try again",
		}
	default:
		return err
	}
}

// getRecord returns the zero value if the id has no record.
func getRecord(ctx context.Context, api *client.Client, id string) (requestRecord, error) {
	resp, err := api.ExplainRequest(ctx, recordID(id), nil)
	if client.Reason(err) == "UNKNOWN_REQUEST" {
		return requestRecord{}, nil
	}
	if err != nil {
		return requestRecord{}, err
	}
	r := requestRecord{RequestTimeMS: resp.GetRequestTimeMs()}
	text := strings.TrimPrefix(resp.GetVerdict().GetFacts()["node"], recordPrefix)
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return requestRecord{}, fmt.Errorf("decode the record of request %s: %w; use a new request id", id, err)
	}
	return r, nil
}
