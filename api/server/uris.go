package server

import (
	"regexp"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// connectionString matches text such as "host=db password=x", which has no scheme and may contain a secret. It does not
// match a plain name, which a custom worker may accept as its source or sink.
var connectionString = regexp.MustCompile(`^[^:]*[=@\s]`)

// prepareURIs checks and normalizes the sources and sinks of a request. It runs before the request is forwarded, proposed or
// given to an agent, because a command is in the Raft log even if the state machine rejects it. It finds the fields by name,
// so that it also covers methods that are added later.
func (s *Server) prepareURIs(req any) error {
	message, ok := req.(proto.Message)
	if !ok {
		return nil
	}
	return prepareURIsOf(message.ProtoReflect(), func(uri string) bool { return s.isNewURI(req, uri) })
}

// isNewURI reports whether a request's URI gets a TLS mode. One that merely refers to a changefeed's database does not, because an
// earlier release may have stored it without a mode.
func (s *Server) isNewURI(req any, uri string) bool {
	view, _, known := s.replica.Local()
	switch r := req.(type) {
	case *weirv1.UpdateChangefeedRequest, *weirv1.CheckChangefeedRequest:
		return true
	case *weirv1.ListLeftoversRequest, *weirv1.CleanSinkRequest: // their changefeed has been removed
		return false
	case *weirv1.CreateChangefeedRequest: // a retry must equal its first attempt, which an earlier release may have admitted
		if known {
			feed, _ := view.Changefeed(r.GetName())
			return feed.Source != uri && feed.Sink != uri
		}
	}
	if known {
		for feed := range view.Changefeeds() {
			if feed.Source == uri {
				return false
			}
		}
	}
	return true
}

func prepareURIsOf(message protoreflect.Message, isNew func(uri string) bool) error {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		var err error
		switch {
		case field.Cardinality() == protoreflect.Repeated || !message.Has(field):
		case field.Kind() == protoreflect.MessageKind:
			err = prepareURIsOf(message.Get(field).Message(), isNew)
		case field.Kind() == protoreflect.StringKind && (field.Name() == "source" || field.Name() == "sink"):
			uri := address.Normalize(message.Get(field).String())
			if isNew(uri) {
				uri = feeduri.WithTLSMode(uri)
			}
			message.Set(field, protoreflect.ValueOfString(uri))
			err = checkURI(string(field.Name()), uri)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkURI rejects a URI that may contain a password. The error does not quote the URI.
func checkURI(field, uri string) error {
	switch {
	case address.HoldsPassword(uri):
		return apierror.Malformed(field, "contains a password, but URIs are replicated and displayed").
			Next("configure the password on the agents instead. If it has no password, write each @ after the host as %%40")
	case connectionString.MatchString(uri):
		return apierror.Malformed(field, "is not a URI").Next("write it as SCHEME://USER@HOST:PORT/DATABASE or SCHEME:PATH")
	default:
		return nil
	}
}
