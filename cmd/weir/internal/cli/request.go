package cli

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// request is the identity of a mutating command.
//
// The state machine deduplicates by request content, but a command derives that content from things that change: split
// keys, WAL positions, permission numbers. So the CLI binds each request id to a fingerprint of the command line, and
// answers a repeated command from the stored verdict without deriving anything. A generated id ends in the fingerprint; an
// id that the user chose gets a requestRecord before the request is sent.
type request struct {
	id          string
	time        uint64
	fingerprint string
	// header goes out with the request. It is nil in a dry run, which must store nothing.
	header *weirv1.RequestHeader
	// generated: this process has chosen the id, so only its own retry can have been answered from the stored verdict.
	generated bool
	// bound: the id is known to belong to this command line.
	bound bool
	// first is the stored response for the id, if there is one.
	first *weirv1.ExplainRequestResponse
	// built: the command has finished the reads that its request depends on.
	built bool
}

const reasonReused = "REQUEST_ID_REUSED"

var generatedID = regexp.MustCompile(`^[A-Z2-7]{26}-([0-9a-f]{16})$`)

// decided reports whether the id has a verdict. The command must then cause no side effect.
func (r *request) decided() bool { return r.first != nil }

// repeated reports whether the id has a verdict for this very command line.
func (r *request) repeated() bool { return r.decided() && r.bound }

// retryID returns the --request-id value that repeats the request, or "" if the command has no id.
func (r *request) retryID(e *client.Error) string {
	if r.id == "" {
		return ""
	}
	if at := max(r.time, e.RequestTimeMS); at != 0 {
		return r.id + "@" + strconv.FormatUint(at, 10)
	}
	return r.id
}

// withoutTime strips the time from ID@TIME.
func withoutTime(request string) string {
	id, _, _ := strings.Cut(request, "@")
	return id
}

// header identifies the request, and looks up an id that was given. input is whatever the command read in place of
// arguments.
func (x *call) header(m Mutation, input ...any) (*weirv1.RequestHeader, error) {
	if m.At != 0 && !m.DryRun {
		return nil, usage("--at %d: want --dry-run too", m.At)
	}
	if m.DryRun && m.RequestID == "" {
		return &weirv1.RequestHeader{By: x.env.User}, nil
	}
	fingerprint, err := x.fingerprint(input)
	if err != nil {
		return nil, err
	}
	id, at, timed := strings.Cut(m.RequestID, "@")
	if m.RequestID == "" {
		id = rand.Text()[:26] + "-" + fingerprint
	}
	var ms uint64
	if timed {
		ms, err = strconv.ParseUint(at, 10, 64)
		if err != nil {
			return nil, usage("--request-id %q: want ID or ID@TIME as an earlier command printed it", m.RequestID)
		}
	}
	if id == "" || len(id) > fsm.MaxRequestID {
		return nil, usage("--request-id %q: want 1 to %d bytes", id, fsm.MaxRequestID)
	}
	x.sent = request{id: id, time: ms, fingerprint: fingerprint, generated: m.RequestID == "", bound: m.RequestID == ""}
	if m.RequestID != "" && m.At == 0 {
		if err := x.withClient(x.sent.lookUp); err != nil {
			return nil, err
		}
	}
	header := &weirv1.RequestHeader{RequestId: id, RequestTimeMs: x.sent.time, By: x.env.User}
	if !m.DryRun {
		x.sent.header = header
	}
	return header, nil
}

// incidental are the flags and arguments that do not change what a command requests.
var incidental = []string{
	"servers", "dir", "timeout", "output", "stale", "request-id", "dry-run", "at", "wait", "for", "file", "tls-ca", "tls-cert", "tls-key",
}

// fingerprint hashes the parsed command line. Zero values are left out, so that a later release can add flags.
func (x *call) fingerprint(input []any) (string, error) {
	command := x.line.Selected()
	given := slices.Clone(command.Positional)
	for _, flag := range x.line.Flags() {
		given = append(given, flag.Value)
	}
	values := map[string]any{}
	for _, v := range given {
		if !v.Target.IsZero() && !slices.Contains(incidental, v.Name) {
			values[v.Name] = v.Target.Interface()
		}
	}
	text, err := json.Marshal([]any{command.Path(), values, input})
	if err != nil {
		return "", fmt.Errorf("fingerprint the command: %w", err)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8]), nil
}

// lookUp reads what the cluster has stored for the id. The reads are linearizable even with --stale, and the verdict is
// read first because the record is written first.
func (r *request) lookUp(ctx context.Context, api *client.Client) error {
	first, err := api.ExplainRequest(ctx, r.id, nil)
	if client.Reason(err) == "UNKNOWN_REQUEST" {
		first, err = nil, nil
	}
	if err != nil {
		return err
	}
	record, err := getRecord(ctx, api, r.id)
	if err != nil {
		return err
	}
	if parts := generatedID.FindStringSubmatch(r.id); parts != nil {
		record.Fingerprint, record.RequestTimeMS = parts[1], 0
	}
	r.first, r.bound = first, record.Fingerprint == r.fingerprint
	switch {
	case r.decided():
		// The CLI sends a request with its record's time. A verdict with another time belongs to another client.
		r.bound = r.bound && (record.RequestTimeMS == 0 || record.RequestTimeMS == first.GetRequestTimeMs())
	case record.Fingerprint != "" && !r.bound:
		return r.reused()
	case record.Rejection != nil:
		return &client.Error{
			Class: client.Rejected, Reason: record.Rejection.Reason, Message: record.Rejection.Message, Facts: record.Rejection.Facts,
		}
	case record.RequestTimeMS != 0:
		r.time = record.RequestTimeMS
	}
	return nil
}

func (r *request) reused() error {
	return &client.Error{
		Class: client.Rejected, Reason: reasonReused, Message: "request id " + r.id + " was used for a different command; use a new id",
	}
}

// send binds the id to the command line and runs do, which sends the request and prints the response.
func (r *request) send(ctx context.Context, api *client.Client, do sendFunc) error {
	r.built = true
	if !r.bound && !r.decided() {
		if err := putRecord(ctx, api, r.header, requestRecord{Fingerprint: r.fingerprint}); err != nil {
			return err
		}
		if err := r.lookUp(ctx, api); err != nil {
			return err
		}
		r.header.RequestTimeMs = r.time
	}
	err := do(ctx, r.via(api))
	if r.decided() || client.Reason(err) != reasonReused {
		return err
	}
	// An earlier attempt was still in flight during the lookup, and had derived different content.
	if err := r.lookUp(ctx, api); err != nil {
		return err
	}
	return do(ctx, r.via(api))
}

// via returns the connection that serves the request.
func (r *request) via(api *client.Client) grpc.ClientConnInterface {
	if r.repeated() {
		return replay{ClientConnInterface: api, first: r.first}
	}
	return api
}

// buildFailed handles an error that a mutating command met before it had a request, which the state machine therefore
// neither deduplicates nor stores. Any other error is returned unchanged.
func (r *request) buildFailed(ctx context.Context, api *client.Client, err error) error {
	if err == nil || r.header == nil || r.built {
		return err
	}
	switch e := classify(err); {
	case e.Class == client.NotProposed || r.repeated():
	case r.decided():
		return r.reused()
	case e.Class == client.Rejected:
		// Best effort: the rejection is true either way, and nothing was changed.
		_ = putRecord(ctx, api, r.header, requestRecord{
			Fingerprint: r.fingerprint, Rejection: &storedRejection{Reason: e.Reason, Message: e.Message, Facts: e.Facts},
		})
	}
	return err
}
