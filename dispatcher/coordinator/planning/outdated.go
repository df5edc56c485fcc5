package planning

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/fsm"
)

// Outdated reports whether a check has to be repeated. The check has seen the other changefeeds as they were when it began,
// and others are those changefeeds now. A change matters if it could use up the slots of the task's source, or close a cycle
// of changefeeds.
func Outdated(task *weirv1.Task, others []*weirv1.OtherChangefeed) bool {
	checked := map[string]*weirv1.OtherChangefeed{}
	for _, o := range task.GetPreflight().GetOthers() {
		checked[o.GetName()] = o
	}
	creates := task.GetPreflight().GetPurpose() == weirv1.PreflightPurpose_PREFLIGHT_PURPOSE_CREATE
	return slices.ContainsFunc(others, func(now *weirv1.OtherChangefeed) bool {
		before := checked[now.GetName()]
		moved := before.GetSource() != now.GetSource() || before.GetSink() != now.GetSink()
		if moved && creates && hostsOf(now.GetSource()) == hostsOf(task.GetSource()) {
			return true
		}
		grown := gainedTables(before, now) || (!before.GetCreating() && !proto.Equal(before.GetPatterns(), now.GetPatterns()))
		return feeduri.CanLoop(task.GetSource(), task.GetSink()) && feeduri.CanLoop(now.GetSource(), now.GetSink()) && (moved || grown)
	})
}

// gainedTables reports whether a changefeed has a table that the check did not expect. The check has already assumed that a
// changefeed which is being created has every table, and that any table may join which matches the changefeed's patterns.
func gainedTables(before, now *weirv1.OtherChangefeed) bool {
	known := map[fsm.TableRef]bool{}
	for _, t := range before.GetTables() {
		known[fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}] = true
	}
	return !before.GetCreating() && slices.ContainsFunc(now.GetTables(), func(t *weirv1.TableRef) bool {
		ref := fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}
		return !known[ref] && !feeduri.WouldJoin(now.GetSource(), before.GetPatterns(), ref)
	})
}

// hostsOf does not use net/url, which rejects some lists of hosts.
func hostsOf(uri string) string {
	_, rest, _ := strings.Cut(uri, "://")
	authority, _, _ := strings.Cut(rest, "/")
	return authority[strings.LastIndexByte(authority, '@')+1:]
}
