package session

import (
	"slices"
	"strings"
)

// Schemes lists the URI schemes that a node supports. An empty list, like a nil *Schemes, matches every URI.
type Schemes struct {
	Sources, Sinks []string
}

// NewSchemes returns nil if both lists are empty.
func NewSchemes(sources, sinks []string) *Schemes {
	if len(sources)+len(sinks) == 0 {
		return nil
	}
	return &Schemes{Sources: sources, Sinks: sinks}
}

// Supports reports whether the node can run a changefeed with these source and sink URIs.
func (s *Schemes) Supports(source, sink string) bool {
	return s.SupportsSource(source) && s.SupportsSink(sink)
}

// SupportsSource reports whether the node can read from uri.
func (s *Schemes) SupportsSource(uri string) bool { return s == nil || matches(s.Sources, uri) }

// SupportsSink reports whether the node can write to uri.
func (s *Schemes) SupportsSink(uri string) bool { return s == nil || matches(s.Sinks, uri) }

// SchemeOf returns the part of uri before its first colon.
func SchemeOf(uri string) string {
	scheme, _, _ := strings.Cut(uri, ":")
	return scheme
}

func matches(schemes []string, uri string) bool {
	return len(schemes) == 0 || slices.Contains(schemes, SchemeOf(uri))
}
