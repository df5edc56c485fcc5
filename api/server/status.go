package server

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// wireError holds the contents of an error response.
type wireError struct {
	code   codes.Code
	class  outcome.Class
	reason string
	parts  advice.Message
	facts  map[string]string
	retry  time.Duration
	field  string
}

// toWireError classifies an error. If the request mutates, an unclassified error may have occurred after the command was
// applied, so it becomes an unknown outcome.
func (s *Server) toWireError(err error, mutates bool) wireError {
	var rejected *apierror.RejectedError
	var task *apierror.TaskError
	switch apiErr := apierror.As(err); {
	case errors.As(err, &task):
		record := task.Record()
		return verdictToWireError(&apierror.RejectedError{Verdict: fsm.Verdict{Reason: record.Reason, Facts: record.Facts}})
	case errors.As(err, &rejected):
		explained := *rejected
		explained.View, _, _ = s.replica.Local()
		r := verdictToWireError(&explained)
		if explained.View != nil {
			render.AddViewFacts(r.facts, explained.View, &rejected.Verdict)
		}
		if name := rejected.Verdict.Facts.Changefeed; rejected.Verdict.Reason == fsm.UnknownChangefeed && s.isCreating(name) {
			r.parts = advice.Sayf("changefeed %s is still being created", name).Next("wait until it is running, and try again")
		}
		return r
	case apiErr != nil && apiErr.Kind == apierror.UnknownOutcome && !mutates: // a read has no side effects
		return kindToWireError(&apierror.Error{Kind: apierror.Deadline, Leader: apiErr.Leader, Address: apiErr.Address, Err: err})
	case apiErr != nil && apiErr.Kind == apierror.NotLeader && apiErr.Address == "":
		lead := s.host.Leadership()
		lead.Leader = cmp.Or(apiErr.Leader, lead.Leader)
		return kindToWireError(s.host.NotLeader(lead))
	case apiErr != nil:
		return kindToWireError(apiErr)
	case mutates:
		return kindToWireError(&apierror.Error{Kind: apierror.UnknownOutcome, Err: err})
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kindToWireError(&apierror.Error{Kind: apierror.Deadline, Err: err})
	default:
		return kindToWireError(&apierror.Error{Kind: apierror.Internal, Err: err})
	}
}

// isCreating reports whether the name is reserved for a changefeed whose slot is being created. The state machine rejects
// requests for such a changefeed with UNKNOWN_CHANGEFEED, which would puzzle a user who can see it in the list.
func (s *Server) isCreating(name string) bool {
	view, _, ok := s.replica.Local()
	if !ok {
		return false
	}
	feed, _ := view.Changefeed(name)
	return feed.Status == fsm.ChangefeedIsCreating
}

func kindToWireError(e *Error) wireError {
	row := apierror.InfoOf(e.Kind)
	r := wireError{
		code: row.Code, class: row.Class, reason: row.Reason, parts: e.Parts(), facts: map[string]string{},
		retry: row.Retry, field: e.Field,
	}
	if e.RetryAfter > 0 {
		r.retry = e.RetryAfter
	}
	render.PutText(r.facts, outcome.FactLeader, string(e.Leader))
	render.PutText(r.facts, outcome.FactLeaderAddress, e.Address)
	render.PutNumber(r.facts, outcome.FactHave, e.Have)
	render.PutNumber(r.facts, outcome.FactWant, e.Want)
	return r
}

func verdictToWireError(e *apierror.RejectedError) wireError {
	v := e.Verdict
	r := wireError{reason: v.Code(), parts: e.Parts(), facts: render.VerdictFacts(v), retry: e.TimeLeft}
	if e.HolderSilent {
		r.facts[outcome.FactHolderSilent] = "1"
	}
	r.code, r.class = apierror.Classify(v)
	if r.code == codes.OK { // a bug: only rejections belong here, and an error must never become OK
		r.code, r.class = codes.Internal, outcome.Fault
	}
	if v.Reason == fsm.NotBootstrapped || v.Reason == fsm.StaleTerm {
		r.retry = apierror.TransientRetryDelay
	}
	return r
}

// status builds the gRPC status and its error details.
func (r wireError) status() *status.Status {
	message := shortened(r.parts.Line())
	for name, value := range r.facts {
		r.facts[name] = shortened(value)
	}
	r.facts[outcome.FactClass] = r.class.String()
	outcome.AddExplanation(r.facts, r.reason, r.parts)
	details := []protoadapt.MessageV1{
		&errdetails.ErrorInfo{Reason: r.reason, Domain: outcome.Domain, Metadata: r.facts},
	}
	if r.retry > 0 {
		render.PutNumber(r.facts, outcome.FactRetryAfter, uint64(r.retry.Milliseconds()))
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(r.retry)})
	}
	if r.field != "" {
		details = append(details, &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{
			{Field: r.field, Description: message},
		}})
	}
	st := status.New(r.code, message)
	if detailed, err := st.WithDetails(details...); err == nil {
		return detailed
	}
	return st // fall back to the code and message
}

// shortened bounds an error's text, which may quote a field of the request. It keeps the end, which says what to do.
func shortened(text string) string {
	const half = 2 << 10
	if len(text) <= 2*half {
		return text
	}
	return strings.ToValidUTF8(text[:half]+"..."+text[len(text)-half:], "")
}

// hasWeirErrorInfo reports whether a status came from a Weir server rather than from the transport.
func hasWeirErrorInfo(st *status.Status) bool {
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == outcome.Domain {
			return true
		}
	}
	return false
}
