package wal2json

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/base/address"
)

// Scheme is the URI scheme of this source.
const Scheme = "wal2json"

const gzipSuffix = ".gz"

// location is a parsed URI.
type location struct {
	path   string
	follow bool
}

// parseURI parses wal2json:PATH or wal2json:PATH?follow=true.
func parseURI(uri string) (location, error) {
	rest, ok := strings.CutPrefix(uri, Scheme+":")
	if !ok {
		return location{}, invalid(uri, "it does not begin with "+Scheme+":")
	}
	path, query, _ := strings.Cut(rest, "?")
	if path == "" {
		return location{}, invalid(uri, "the path is empty")
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return location{}, invalid(uri, "invalid query string")
	}
	loc := location{path: path}
	for name := range values {
		if name != "follow" {
			return location{}, invalid(uri, fmt.Sprintf("option %q is unknown", name))
		}
		loc.follow, err = strconv.ParseBool(values.Get(name))
		if err != nil {
			return location{}, invalid(uri, "follow must be true or false")
		}
	}
	if loc.follow && loc.zipped() {
		return location{}, invalid(uri, "a gzip file cannot be followed; decompress it or remove the follow option")
	}
	return loc, nil
}

func (l location) zipped() bool { return strings.HasSuffix(l.path, gzipSuffix) }

func invalid(uri, why string) error {
	return &dispatcher.StopError{
		Reason:   ReasonInvalidSource,
		Text:     fmt.Sprintf("source %q is invalid: %s", address.WithoutPassword(uri), why),
		NextStep: fmt.Sprintf("use the form %s:PATH or %s:PATH?follow=true", Scheme, Scheme),
	}
}
