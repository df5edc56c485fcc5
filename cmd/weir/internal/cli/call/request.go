package call

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// request is the identity of a mutating command.
//
// The cluster normally recognizes a retry by the request's content. But a command derives that content from things that
// change: split keys, WAL positions, permission numbers. So the CLI sends a fingerprint of the command line, which
// identifies the request instead, and a repeated command derives nothing.
type request struct {
	ID          string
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

// Decided reports whether the id has a verdict. The command must then cause no side effect.
func (r *request) Decided() bool { return r.first != nil }

// Repeated reports whether the id has a verdict for this very command line.
func (r *request) Repeated() bool { return r.Decided() && r.bound }

// CachesRejections reports whether the cluster will store any rejection of the request under an id that the user chose. A
// command whose preliminary read is rejected then sends its request anyway, so that a repeat gets the same result.
func (r *request) CachesRejections() bool { return r.header != nil && !r.generated }

// retryID returns the --request-id value that repeats the request, or "" if the command has no id.
func (r *request) retryID(e *client.Error) string {
	if r.ID == "" {
		return ""
	}
	if at := max(r.time, e.RequestTimeMS); at != 0 {
		return r.ID + "@" + strconv.FormatUint(at, 10)
	}
	return r.ID
}

// WithoutTime strips the time from ID@TIME.
func WithoutTime(request string) string {
	id, _, _ := strings.Cut(request, "@")
	return id
}

// Header identifies the request, and looks up an id that was given. input is whatever the command read in place of
// arguments.
func (x *Call) Header(m Mutation, input ...any) (*weirv1.RequestHeader, error) {
	if m.At != 0 && !m.DryRun {
		return nil, Usage("--at %d applies only to a dry run", m.At).Next("add --dry-run, or omit --at")
	}
	if m.DryRun && m.RequestID == "" {
		return &weirv1.RequestHeader{By: x.Env.User}, nil
	}
	fingerprint, err := x.fingerprint(input)
	if err != nil {
		return nil, err
	}
	id, at, timed := strings.Cut(m.RequestID, "@")
	if m.RequestID == "" {
		id = rand.Text()
	}
	var ms uint64
	if timed {
		ms, err = strconv.ParseUint(at, 10, 64)
		if err != nil {
			return nil, Usage("--request-id %q is invalid", m.RequestID).
				Next("use ID or ID@TIME as an earlier command printed it")
		}
	}
	if id == "" || len(id) > fsm.MaxRequestID {
		return nil, Usage("--request-id %q is invalid", id).Next("use 1 to %d bytes", fsm.MaxRequestID)
	}
	x.Sent = request{ID: id, time: ms, fingerprint: fingerprint, generated: m.RequestID == "", bound: m.RequestID == ""}
	if m.RequestID != "" && m.At == 0 {
		if err := x.WithClient(x.Sent.lookUp); err != nil {
			return nil, err
		}
	}
	header := &weirv1.RequestHeader{RequestId: id, RequestTimeMs: x.Sent.time, By: x.Env.User, Fingerprint: fingerprint}
	if !m.DryRun {
		x.Sent.header = header
	}
	return header, nil
}

// incidental are the flags and arguments that do not change what a command requests.
var incidental = []string{
	"servers", "dir", "timeout", "output", "stale", "request-id", "dry-run", "at", "wait", "for", "file", "tls-ca", "tls-cert", "tls-key", "yes",
}

// fingerprint hashes the parsed command line. Zero values are left out, so that a later release can add flags.
func (x *Call) fingerprint(input []any) (string, error) {
	command := x.Line.Selected()
	given := slices.Clone(command.Positional)
	for _, flag := range x.Line.Flags() {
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

// lookUp reads what the cluster has stored for the id. The reads are linearizable even with --stale.
func (r *request) lookUp(ctx context.Context, api *client.Client) (err error) {
	r.first, err = r.explain(ctx, api, r.ID)
	if err != nil {
		return err
	}
	if r.first.GetFingerprintMatches() {
		// With the first attempt's time, the request cannot count as new if its verdict is evicted before it arrives.
		r.bound, r.time = true, max(r.first.GetRequestTimeMs(), 1)
		return nil
	}
	if r.Decided() {
		return nil
	}
	// The id may belong to a batch, whose parts have ids of their own.
	part, err := r.explain(ctx, api, r.ID+"#0")
	if part != nil && !part.GetFingerprintMatches() {
		return r.Reused()
	}
	return err
}

// explain returns the stored verdict of an id, or nil if there is none.
func (r *request) explain(ctx context.Context, api *client.Client, id string) (*weirv1.ExplainRequestResponse, error) {
	resp, err := weirv1.NewExplainClient(api).ExplainRequest(ctx, &weirv1.ExplainRequestRequest{RequestId: id, Fingerprint: r.fingerprint})
	if client.Reason(err) == "UNKNOWN_REQUEST" {
		return nil, nil //nolint:nilnil // An unused id is the normal case.
	}
	return resp, err
}

// Reused returns the error for a request id that another command has used.
func (r *request) Reused() error {
	return CommandError(client.Rejected, reasonReused, "request id %s was used for a different command", r.ID).Next("use a new id")
}

// buildFailed handles an error that a mutating command met before it had a request, which the state machine therefore
// neither deduplicates nor stores. Any other error is returned unchanged.
func (r *request) buildFailed(err error) error {
	if err == nil || r.header == nil || r.built {
		return err
	}
	if reused := r.Decided() && !r.bound; reused && Classify(err).Class != client.NotProposed {
		return r.Reused()
	}
	return err
}
