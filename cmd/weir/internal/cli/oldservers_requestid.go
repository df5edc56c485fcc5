package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// This file binds request ids to command lines in a cluster below feature level 4, whose servers may be of release 0.1.0
// or 0.2.0 and ignore RequestHeader.fingerprint. It also recognizes the ids that the CLI of those releases has used.
//
// Such a cluster compares only the content of requests, so the CLI has to keep the fingerprint elsewhere. A generated id
// ends in it, and an id that the user chose gets a record before the request is sent. The CLI then answers a repeated
// command itself, from the stored verdict.

var generatedID = regexp.MustCompile(`^[A-Z2-7]{26}-([0-9a-f]{16})$`)

// newRequestID returns an id that matches generatedID.
func newRequestID(fingerprint string) string { return rand.Text()[:26] + "-" + fingerprint }

// lookUpRecord completes lookUp for an id whose verdict, if any, is not stored under this command's fingerprint. The verdict
// must have been read first, because the record is written first.
func (r *request) lookUpRecord(ctx context.Context, api *client.Client) error {
	record, err := getRecord(ctx, api, r.id)
	if err != nil {
		return err
	}
	if parts := generatedID.FindStringSubmatch(r.id); parts != nil {
		record.Fingerprint, record.RequestTimeMS = parts[1], 0
	}
	r.bound = record.Fingerprint == r.fingerprint
	switch {
	case r.decided():
		// The CLI sends a request with its record's time. A verdict with another time belongs to another client.
		r.bound = r.bound && (record.RequestTimeMS == 0 || record.RequestTimeMS == r.first.GetRequestTimeMs())
		return nil
	case record.Fingerprint != "" && !r.bound:
		return r.reused()
	case record.Rejection != nil:
		return &client.Error{
			Class: client.Rejected, Reason: record.Rejection.Reason, Message: record.Rejection.Message, Facts: record.Rejection.Facts,
			Explanation: advice.ParseOlderError(record.Rejection.Message),
		}
	case record.RequestTimeMS != 0:
		r.time = record.RequestTimeMS
	}
	r.needsRecord, err = belowLevel4(ctx, api)
	return err
}

func belowLevel4(ctx context.Context, api *client.Client) (bool, error) {
	status, err := api.Status(ctx, false, nil)
	return status.GetLevel() < fsm.Level4, err
}

// bindWithRecord stores the id's record, if it needs one and has none.
func (r *request) bindWithRecord(ctx context.Context, api *client.Client) error {
	if !r.needsRecord || r.bound || r.decided() {
		return nil
	}
	if err := putRecord(ctx, api, r.header, requestRecord{Fingerprint: r.fingerprint}); err != nil {
		return err
	}
	err := r.lookUp(ctx, api)
	r.header.RequestTimeMs = r.time
	return err
}

// recordRejection stores the rejection of a read that the command needed. It is best effort: the rejection is true either way,
// and nothing was changed.
func (r *request) recordRejection(ctx context.Context, api *client.Client, e *client.Error) {
	if r.generated {
		r.needsRecord, _ = belowLevel4(ctx, api) // the id has not been looked up
	}
	if r.needsRecord {
		_ = putRecord(ctx, api, r.header, requestRecord{
			Fingerprint: r.fingerprint, Rejection: &storedRejection{Reason: e.Reason, Message: e.Message, Facts: e.Facts},
		})
	}
}

// via returns the connection that serves the request. That is a [replay] if only the CLI knows that the command is a repeat.
func (r *request) via(api *client.Client) grpc.ClientConnInterface {
	if r.repeated() && !r.first.GetFingerprintMatches() {
		return replay{ClientConnInterface: api, first: r.first}
	}
	return api
}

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
// atomicity and lifetime of the request's own verdict.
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
			Explanation: advice.Sayf("the cluster did not respond in time and the command was not sent").Next("try again"),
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
		return requestRecord{}, advice.Errorf("the record of request %s is unreadable: %w", id, err).
			Next("use a new request id")
	}
	return r, nil
}

// replay answers a repeated command from its stored verdict and ignores the request's content. It overrides the requests
// that have derived content; the others are identical on every attempt, so the state machine replays them.
type replay struct {
	grpc.ClientConnInterface

	first *weirv1.ExplainRequestResponse
}

// number returns a numeric fact. The server omits facts that are zero.
func (r replay) number(fact string) uint64 {
	n, _ := strconv.ParseUint(r.first.GetVerdict().GetFacts()[fact], 10, 64)
	return n
}

// err is the stored rejection, as the server would report it.
func (r replay) err() error {
	v, h := r.first.GetVerdict(), r.first.GetHeader()
	if v.GetAccepted() {
		return nil
	}
	class := verdictClass(v)
	facts := map[string]string{"class": class.String(), "replayed": "true", "server": h.GetServer(), "log_time_ms": number(h.GetLogTimeMs())}
	maps.Copy(facts, v.GetFacts())
	return &client.Error{
		Class: class, Reason: v.GetReason(), Message: v.GetMessage(), Explanation: verdictParts(v), Facts: facts,
		RequestTimeMS: r.first.GetRequestTimeMs(),
	}
}

// Invoke implements grpc.ClientConnInterface.
func (r replay) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	v := r.first.GetVerdict()
	header := &weirv1.ResponseHeader{Index: v.GetIndex(), Replayed: true}
	switch resp := reply.(type) {
	case *weirv1.CreateChangefeedResponse:
		resp.Header, resp.ChangefeedId = header, r.number("changefeed_id")
	case *weirv1.UpdateChangefeedResponse:
		resp.Header = header
	case *weirv1.ResumeChangefeedResponse:
		resp.Header, resp.Run = header, r.number("run")
	case *weirv1.AddTablesResponse:
		start, err := fsm.ParsePosition(cmp.Or(v.GetFacts()["at"], "0"))
		resp.Header, resp.Start = header, show.FromPosition(start)
		return cmp.Or(r.err(), err)
	case *weirv1.AdmitOperatorResponse:
		resp.Admission = &weirv1.Admission{
			OpId: r.number("operator"), Dispatcher: r.number("dispatcher"), Epoch: r.number("epoch"), Index: v.GetIndex(), Replayed: true,
		}
	case *weirv1.DecideBarrierResponse:
		resp.Header = header
	case *weirv1.SetPolicyResponse:
		resp.Header = header
	case *weirv1.DryRunResponse:
		resp.AtIndex, resp.Verdict = r.first.GetHeader().GetIndex(), proto.CloneOf(v)
		resp.Verdict.Replayed = true
		return nil
	default:
		return r.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	}
	return r.err()
}
