package feeduri

import (
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Updated returns the URI to store when an update changes a changefeed's source or sink from current to next.
//
// Options decide which tables leave the source, and whom an agent trusts, so none may vanish because a user has not repeated it. Each
// option of current therefore stays unless next names it, and NAME= without a value removes it. The options of a custom scheme mean
// nothing to Weir, so such a URI is replaced whole.
func Updated(current, next string) string {
	scheme := session.SchemeOf(next)
	if !BuiltInSink(next) && scheme != "wal2json" {
		return next
	}
	updated := withoutEmptyOptions(next)
	if scheme != session.SchemeOf(current) {
		return updated
	}
	kept, given := optionsOf(current), optionsOf(next)
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		if !given.Has(name) && carriesOver(name, current, next) {
			updated = withOption(updated, name, kept[name]...)
		}
	}
	return updated
}

// carriesOver reports whether an option of current still applies at next.
func carriesOver(option, current, next string) bool {
	switch option {
	case "host", "port", "user", "dbname": // earlier releases have stored these parts of the address as options
		return false
	case "timeline", "trust_until": // each waives a check for the WAL of one server
		return placeOf(current) == placeOf(next)
	default:
		return true
	}
}

// LosesScope reports whether an update would drop the options that keep tables out, because next cannot have them.
func LosesScope(current, next string) bool {
	keepsTablesOut := fsm.HasSlot(current) && (ExcludesTables(current) || !AcceptsNewTables(current))
	return keepsTablesOut && next != "" && !fsm.HasSlot(next)
}

func placeOf(uri string) string {
	place, _, _ := strings.Cut(uri, "?")
	return place
}

// withoutEmptyOptions leaves the rest of the URI as the user wrote it.
func withoutEmptyOptions(uri string) string {
	place, query, _ := strings.Cut(uri, "?")
	options := slices.DeleteFunc(strings.Split(query, "&"), func(option string) bool {
		_, value, hasEquals := strings.Cut(option, "=")
		return hasEquals && value == ""
	})
	return strings.TrimSuffix(place+"?"+strings.Join(options, "&"), "?")
}
