package caller

import (
	"maps"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
)

// domain is the ErrorInfo domain of Weir's errors.
const domain = "weir"

// errorInfo returns Weir's details of an RPC error, or nil.
func errorInfo(err error) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == domain {
			return info
		}
	}
	return nil
}

// errorResponse classifies an RPC error. Without Weir's error details the outcome is unknown.
func errorResponse(err error, server string) history.Response {
	st := status.Convert(err)
	if info := errorInfo(err); info != nil {
		return refusalResponse(info.GetReason(), st.Message(), info.GetMetadata(), server)
	}
	return history.Response{Outcome: history.Unknown, Reason: "BROKEN_CALL", Message: st.Code().String() + ": " + st.Message(), Server: server}
}

func refusalResponse(reason, message string, facts map[string]string, server string) history.Response {
	a := factsResponse(reason, message, facts)
	a.Server = server
	if a.Outcome == 0 { // unrecognized error class
		a.Outcome = history.Unknown
	}
	return a
}

// factsResponse classifies an error by its metadata. The outcome is unset if the metadata has no class.
func factsResponse(reason, message string, metadata map[string]string) history.Response {
	facts := maps.Clone(metadata)
	a := history.Response{Reason: reason, Message: message}
	switch facts["class"] {
	case "rejected", "invalid":
		a.Outcome = history.Rejected
	case "not_proposed":
		a.Outcome = history.NotProposed
	case "":
	default: // the request may have been applied
		a.Outcome = history.Unknown
	}
	if reason == "DISK_SPACE_LOW" { // a server decides this without a log entry and stores no verdict
		a.Outcome = history.NotProposed
	}
	a.Replayed = facts["replayed"] == "true"
	a.Index = number(facts, "index")
	if a.Outcome == history.Rejected {
		a.Operator, a.Dispatcher, a.Epoch = number(facts, "operator"), number(facts, "dispatcher"), number(facts, "epoch")
	}
	// These are the message in three parts. Like the message, they differ between releases, and the items of a batch lack them.
	for _, name := range []string{"summary", "cause", "next_step"} {
		delete(facts, name)
	}
	// The remaining facts are part of the verdict.
	for _, name := range []string{"class", "replayed", "index", "server", "log_time_ms", "retry_after_ms", "leader", "leader_address"} {
		delete(facts, name)
	}
	if a.Outcome == history.Rejected && len(facts) > 0 {
		a.Facts = facts
	}
	return a
}

func number(facts map[string]string, name string) uint64 {
	v, err := strconv.ParseUint(facts[name], 10, 64)
	if err != nil {
		return 0
	}
	return v
}

// logTime returns the log time in an error's metadata, or 0.
func logTime(err error) uint64 { return number(errorInfo(err).GetMetadata(), "log_time_ms") }

func okResponse(h *weirv1.ResponseHeader, admission *weirv1.Admission) history.Response {
	a := history.Response{Outcome: history.OK, Index: h.GetIndex(), Server: h.GetServer(), Replayed: h.GetReplayed()}
	if admission != nil {
		a.Index, a.Replayed = admission.GetIndex(), admission.GetReplayed()
		a.Operator, a.Dispatcher, a.Epoch = admission.GetOpId(), admission.GetDispatcher(), admission.GetEpoch()
	}
	return a
}
