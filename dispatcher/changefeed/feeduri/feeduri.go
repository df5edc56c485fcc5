// Package feeduri interprets the source and sink URIs of a changefeed without opening them. Servers use it, so it links no
// database driver.
package feeduri

import (
	"net/url"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// BuiltInSink reports whether Weir's own agent implements the sink. All such sinks check fencing tokens.
func BuiltInSink(uri string) bool {
	return slices.Contains([]string{"mysql", "postgres", "sqlite"}, session.SchemeOf(uri))
}

// CanLoop reports whether a changefeed could write to its own source, directly or through other changefeeds.
func CanLoop(source, sink string) bool {
	return fsm.HasSlot(source) && session.SchemeOf(sink) == "postgres"
}

// ConnectionOf removes the options from a PostgreSQL source URI that only Weir interprets. Changefeeds with the same result
// reach the same database as the same user, so one connection can inspect them all.
func ConnectionOf(uri string) string {
	options := optionsOf(uri)
	for _, name := range []string{"ddl", "plugin", "timeline", "trust_until", optionNewTables, optionExclude} {
		options.Del(name)
	}
	database, _, _ := strings.Cut(uri, "?")
	return strings.TrimSuffix(database+"?"+options.Encode(), "?")
}

// RequiresWal2json reports whether a PostgreSQL source URI rules out pgoutput.
func RequiresWal2json(uri string) bool { return optionsOf(uri).Get("plugin") == "wal2json" }

// RequirePgoutput returns a PostgreSQL source URI that rules out wal2json, whichever plug-in the given one names.
func RequirePgoutput(uri string) string {
	database, query, _ := strings.Cut(uri, "?")
	return strings.TrimSuffix(database+"?plugin=pgoutput&"+query, "&") // the first value counts
}

func optionsOf(uri string) url.Values {
	_, query, _ := strings.Cut(uri, "?")
	options, _ := url.ParseQuery(query) // the source reports a malformed query
	return options
}

// withOption appends an option to a URI, once for each value. It leaves the rest of the URI as the user wrote it, and does
// not escape the wildcard *, so that patterns stay readable.
func withOption(uri, name string, values ...string) string {
	for _, value := range values {
		separator := "?"
		if strings.Contains(uri, "?") {
			separator = "&"
		}
		uri += separator + name + "=" + strings.ReplaceAll(url.QueryEscape(value), "%2A", "*")
	}
	return uri
}
