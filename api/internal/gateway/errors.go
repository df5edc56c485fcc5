package gateway

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Reason codes that occur only over HTTP.
const (
	reasonMethod   = "UNKNOWN_METHOD"
	reasonTooLarge = "REQUEST_TOO_LARGE"
	reasonRate     = "RATE_LIMITED"
	reasonHost     = "HOST_NOT_ALLOWED"
	reasonOrigin   = "ORIGIN_NOT_ALLOWED"
)

// requestError rejects a request before it reaches a service.
type requestError struct {
	http   int
	code   codes.Code
	class  outcome.Class
	reason string
	parts  advice.Message
	limit  limit         // optional
	retry  time.Duration // optional
}

// limit names a limit in an error's metadata.
type limit struct {
	name  string
	value int
}

func (e *requestError) Error() string { return e.parts.Line() }

// errorf returns a copy of e with a message, to which the caller can add a cause and a next step.
func errorf(e requestError, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error {
		e.parts = m
		return &e
	})
}

func invalid(httpStatus int, reason string, l limit) requestError {
	return requestError{http: httpStatus, code: codes.InvalidArgument, class: outcome.Invalid, reason: reason, limit: l}
}

func malformed(format string, args ...any) *advice.Error {
	return errorf(invalid(http.StatusBadRequest, outcome.ReasonMalformed, limit{}), format, args...)
}

func unsupported(format string, args ...any) *advice.Error {
	return errorf(invalid(http.StatusUnsupportedMediaType, outcome.ReasonMalformed, limit{}), format, args...)
}

func tooLarge(l limit, format string, args ...any) *advice.Error {
	return errorf(invalid(http.StatusRequestEntityTooLarge, reasonTooLarge, l), format, args...)
}

func tooSlow() error {
	return &requestError{
		http: http.StatusRequestTimeout, code: codes.DeadlineExceeded, class: outcome.NotProposed, reason: outcome.ReasonDeadline,
		parts: advice.Sayf("the request did not arrive within the time limit of %s", requestTimeout).Next("send it again"),
		limit: limit{"request_time_ms", int(requestTimeout.Milliseconds())},
	}
}

func exhausted(reason string, l limit, retry time.Duration, format string, args ...any) *advice.Error {
	return errorf(requestError{
		http: http.StatusTooManyRequests, code: codes.ResourceExhausted, class: outcome.NotProposed, reason: reason, limit: l, retry: retry,
	}, format, args...)
}

func forbidden(reason, format string, args ...any) *advice.Error {
	return errorf(requestError{http: http.StatusForbidden, code: codes.PermissionDenied, class: outcome.Rejected, reason: reason}, format, args...)
}

// status gives the error the same details as the errors of the services.
func (e *requestError) status(server string) *status.Status {
	facts := map[string]string{outcome.FactClass: e.class.String(), outcome.FactServer: server}
	outcome.AddExplanation(facts, e.reason, e.parts)
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: e.reason, Domain: outcome.Domain, Metadata: facts}}
	if e.limit.name != "" {
		facts[outcome.FactLimit], facts[outcome.FactWant] = e.limit.name, strconv.Itoa(e.limit.value)
	}
	if e.retry > 0 {
		facts[outcome.FactRetryAfter] = strconv.FormatInt(e.retry.Milliseconds(), 10)
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(e.retry)})
	}
	st := status.New(e.code, strings.ToValidUTF8(e.Error(), "\uFFFD")) // the text may quote the body
	if detailed, err := st.WithDetails(details...); err == nil {
		return detailed
	}
	return st
}

// statusOf converts a handler's error as a gRPC server does.
func statusOf(err error) *status.Status {
	if st, ok := status.FromError(err); ok {
		return st
	}
	return status.FromContextError(err)
}

// fail responds with an error as a google.rpc.Status.
func (g *Gateway) fail(w http.ResponseWriter, r *http.Request, err error) {
	st := statusOf(err)
	httpStatus := runtime.HTTPStatusFromCode(st.Code())
	if e, ok := errors.AsType[*requestError](err); ok {
		st, httpStatus = e.status(g.config.ServerID), e.http
		g.config.Logger.Debug("request rejected", "peer", r.RemoteAddr, "reason", e.reason, "error", st.Message())
	}
	for _, detail := range st.Details() {
		switch d := detail.(type) {
		case *errdetails.ErrorInfo:
			w.Header().Set("Weir-Reason", d.GetReason())
		case *errdetails.RetryInfo:
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(d.GetRetryDelay().AsDuration().Seconds()))))
		}
	}
	runtime.HTTPError(r.Context(), g.mux, g.json, quietWriter{w}, r, &runtime.HTTPStatusError{HTTPStatus: httpStatus, Err: st.Err()})
}

func (g *Gateway) routingError(
	_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, code int,
) {
	e := invalid(code, reasonMethod, limit{})
	e.parts = advice.Sayf("no method is served at %.100q", r.URL.Path).Next("see /openapi.json for the methods")
	if code == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", http.MethodPost)
		e.parts = advice.Sayf("%.100q does not accept %.20s", r.URL.Path, r.Method).Next("send a POST request with a JSON body")
	}
	e.code = codes.Unimplemented
	g.fail(w, r, &e)
}
