package server

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/weir-project/weir/api/internal/outcome"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
)

// wireError holds the contents of an error response.
type wireError struct {
	code    codes.Code
	class   outcome.Class
	reason  string
	message string
	facts   map[string]string
	retry   time.Duration
	field   string
}

// toWireError classifies an error. If the request mutates, an unclassified error may have occurred after the command was
// applied, so it becomes an unknown outcome.
func (s *Server) toWireError(err error, mutates bool) wireError {
	var rejected *RejectedError
	var task *taskError
	switch apiErr := asError(err); {
	case errors.As(err, &task):
		record := task.record()
		return verdictToWireError(&RejectedError{Verdict: fsm.Verdict{Reason: record.Reason, Facts: record.Facts}})
	case errors.As(err, &rejected):
		r := verdictToWireError(rejected)
		if rejected.Verdict.Reason == fsm.OperatorExists {
			if view, _, ok := s.replica.Local(); ok {
				addWinnerFacts(r.facts, view, &rejected.Verdict)
			}
		}
		if name := rejected.Verdict.Facts.Changefeed; rejected.Verdict.Reason == fsm.UnknownChangefeed && s.isCreating(name) {
			r.message = "changefeed " + name + " is still being created; wait until it is running, and try again"
		}
		return r
	case apiErr != nil && apiErr.Kind == UnknownOutcome && !mutates: // a read has no side effects
		return kindToWireError(&Error{Kind: Deadline, Leader: apiErr.Leader, Address: apiErr.Address, Err: err})
	case apiErr != nil && apiErr.Kind == NotLeader && apiErr.Address == "":
		lead := s.replica.Leadership()
		lead.Leader = cmp.Or(apiErr.Leader, lead.Leader)
		return kindToWireError(s.notLeader(lead))
	case apiErr != nil:
		return kindToWireError(apiErr)
	case mutates:
		return kindToWireError(&Error{Kind: UnknownOutcome, Err: err})
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kindToWireError(&Error{Kind: Deadline, Err: err})
	default:
		return kindToWireError(&Error{Kind: Internal, Err: err})
	}
}

// isCreating reports whether the name is reserved for a changefeed whose slot is being created. The state machine treats such a
// changefeed as unknown, although it is listed.
func (s *Server) isCreating(name string) bool {
	view, _, ok := s.replica.Local()
	if !ok {
		return false
	}
	feed, _ := view.Changefeed(name)
	return feed.Status == fsm.ChangefeedIsCreating
}

func kindToWireError(e *Error) wireError {
	row := cmp.Or(kinds[e.Kind], kinds[Internal])
	r := wireError{
		code: row.code, class: row.class, reason: row.reason, message: e.Error(), facts: map[string]string{},
		retry: row.retry, field: e.Field,
	}
	if e.RetryAfter > 0 {
		r.retry = e.RetryAfter
	}
	putText(r.facts, outcome.FactLeader, string(e.Leader))
	putText(r.facts, outcome.FactLeaderAddress, e.Address)
	putNumber(r.facts, outcome.FactHave, e.Have)
	putNumber(r.facts, outcome.FactWant, e.Want)
	return r
}

func verdictToWireError(e *RejectedError) wireError {
	v := e.Verdict
	r := wireError{reason: v.Code(), message: e.Error(), facts: verdictFacts(v), retry: e.TimeLeft}
	r.code, r.class = classify(v)
	if r.code == codes.OK { // a bug: only rejections belong here, and an error must never become OK
		r.code, r.class = codes.Internal, outcome.Fault
	}
	if v.Reason == fsm.NotBootstrapped || v.Reason == fsm.StaleTerm {
		r.retry = transientRetryDelay
	}
	return r
}

// classify returns a verdict's status code and class. Most failures at a source or sink mean an invalid request.
func classify(v fsm.Verdict) (codes.Code, outcome.Class) {
	switch v.Code() {
	case planning.ReasonNoAgent, planning.ReasonSlotInUse, planning.ReasonNotComparable, health.ReasonTableSkipped:
		return codes.FailedPrecondition, outcome.Rejected
	case planning.ReasonSourceError, planning.ReasonIncomplete:
		return codes.FailedPrecondition, outcome.Fault
	}
	// A job may reject a request for one of the state machine's reasons, with a message of its own.
	for _, reason := range []fsm.Reason{fsm.ChangefeedNotPaused, fsm.ChangefeedExists, fsm.TableExists} {
		if v.Code() == reason.String() {
			v.Reason = reason
		}
	}
	return reasonCode(v.Reason), reasonClass(v.Reason)
}

// verdictFacts encodes a verdict's non-zero facts as ErrorInfo metadata.
func verdictFacts(v fsm.Verdict) map[string]string {
	f, facts := v.Facts, map[string]string{}
	putNumber(facts, outcome.FactIndex, v.Index)
	if v.External() { // the class does not follow from the reason code
		_, class := classify(v)
		facts[outcome.FactClass], f.Limit, f.Detail = class.String(), "", ""
	}
	if v.Replayed {
		facts[outcome.FactReplayed] = "true"
	}
	putNumber(facts, outcome.FactOperator, uint64(f.Operator))
	if f.OperatorKind != 0 {
		facts[outcome.FactOperatorKind] = f.OperatorKind.String()
	}
	if f.Result != 0 {
		facts[outcome.FactResult] = f.Result.String()
	}
	putNumber(facts, outcome.FactDispatcher, uint64(f.Dispatcher))
	putNumber(facts, outcome.FactEpoch, uint64(f.Epoch))
	putText(facts, outcome.FactNode, string(f.Node))
	putNumber(facts, outcome.FactIncarnation, uint64(f.Incarnation))
	putNumber(facts, outcome.FactLease, uint64(f.LeaseMS))
	putText(facts, outcome.FactChangefeed, f.Changefeed)
	putNumber(facts, outcome.FactChangefeedID, uint64(f.ChangefeedID))
	putText(facts, outcome.FactTable, f.Table)
	if f.TableID != 0 {
		facts[outcome.FactTableID] = strconv.FormatInt(int64(f.TableID), 10)
	}
	putNumber(facts, outcome.FactTerm, f.Term)
	if v.Reason == fsm.StaleTerm {
		putText(facts, outcome.FactLeader, string(f.Server))
	} else {
		putText(facts, outcome.FactMember, string(f.Server))
	}
	putText(facts, outcome.FactLimit, f.Limit)
	putNumber(facts, outcome.FactHave, f.Have)
	putNumber(facts, outcome.FactWant, f.Want)
	putText(facts, outcome.FactDetail, validText(fsm.DisplayText(f.Detail)))
	putNumber(facts, outcome.FactRun, f.Run)
	if f.At != (fsm.Position{}) {
		facts[outcome.FactAt] = f.At.String()
	}
	putNumber(facts, outcome.FactPermission, f.Permission)
	return facts
}

// addWinnerFacts describes the operator that an OPERATOR_EXISTS verdict names. Verdicts are part of the state hash, so its
// requester is looked up instead, and is missing once the operator has been evicted.
func addWinnerFacts(facts map[string]string, view *fsm.View, v *fsm.Verdict) {
	if v.Reason != fsm.OperatorExists {
		return
	}
	winner, _ := view.Operator(v.Facts.Operator)
	putText(facts, outcome.FactOperatorText, tokenText(v.Facts.Operator))
	putText(facts, outcome.FactBy, winner.By)
}

func putText(facts map[string]string, name, value string) {
	if value != "" {
		facts[name] = value
	}
}

func putNumber(facts map[string]string, name string, value uint64) {
	if value != 0 {
		facts[name] = strconv.FormatUint(value, 10)
	}
}

// status builds the gRPC status and its error details.
func (r wireError) status() *status.Status {
	r.facts[outcome.FactClass] = r.class.String()
	details := []protoadapt.MessageV1{
		&errdetails.ErrorInfo{Reason: r.reason, Domain: outcome.Domain, Metadata: r.facts},
	}
	if r.retry > 0 {
		putNumber(r.facts, outcome.FactRetryAfter, uint64(r.retry.Milliseconds()))
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(r.retry)})
	}
	if r.field != "" {
		details = append(details, &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{
			{Field: r.field, Description: r.message},
		}})
	}
	st := status.New(r.code, r.message)
	if detailed, err := st.WithDetails(details...); err == nil {
		return detailed
	}
	return st // fall back to the code and message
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
