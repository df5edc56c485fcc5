package watch

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/commandtext"
)

// These bound the description of one entry.
const (
	maxEntryItems = 100
	maxEntrySize  = 256 << 10
	maxFieldItems = 8
	maxFieldSize  = 512
)

// OldestEntries returns the first page of the range, and the last index that it covers.
func (e *Engine) OldestEntries(
	ctx context.Context, req *weirv1.ListEntriesRequest, pageSize int, after, through uint64,
) (page []*weirv1.LogEntry, border uint64, err error) {
	view, err := e.StateAt(ctx, after)
	if err != nil {
		return nil, 0, err
	}
	r, size := e.newReplayer(view, after), 0
	err = r.each(ctx, min(through, after+maxReplay), func(replayed *replayedEntry) bool {
		if entry := describeEntry(replayed, req, scope.Of(ctx)); entry != nil {
			page, size = append(page, entry), size+proto.Size(entry)
		}
		return len(page) < pageSize && size < render.LargePage
	})
	return page, r.index, err
}

// NewestEntries returns the last page of the range, newest first, and the index before those that it covers.
func (e *Engine) NewestEntries(
	ctx context.Context, req *weirv1.ListEntriesRequest, pageSize int, after, through uint64,
) (page []*weirv1.LogEntry, border uint64, err error) {
	window := uint64(maxReplay)
	if req.GetPageToken() == "" { // clients poll the first page
		window = checkpointEvery
	}
	border = through - min(through, window)
	border = max(after, border-border%checkpointEvery)
	view, err := e.StateAt(ctx, border)
	if err != nil {
		return nil, 0, err
	}
	size := 0
	err = e.newReplayer(view, border).each(ctx, through, func(replayed *replayedEntry) bool {
		if entry := describeEntry(replayed, req, scope.Of(ctx)); entry != nil {
			page, size = append(page, entry), size+proto.Size(entry)
		}
		for len(page) > pageSize || (len(page) > 1 && size > render.LargePage) {
			border, size, page = page[0].GetIndex(), size-proto.Size(page[0]), page[1:]
		}
		return true
	})
	slices.Reverse(page)
	return page, border, err
}

// describeEntry returns nil for an entry that the request does not select.
func describeEntry(replayed *replayedEntry, req *weirv1.ListEntriesRequest, visible scope.Scope) *weirv1.LogEntry {
	f := req.GetFilter()
	out := &weirv1.LogEntry{Index: replayed.Index, Term: replayed.Term, TimeMs: replayed.diff.After.Meta().TimeMS}
	size := 0
	for c := range changesOf(replayed.diff) {
		if !c.matches(f) || !c.within(visible) {
			continue
		}
		out.ChangeCount++
		if out.GetChangeCount() <= maxEntryItems && size < maxEntrySize {
			message := c.message(replayed.Index)
			out.Changes, size = append(out.Changes, message), size+proto.Size(message)
		}
	}
	switch {
	case !visible.Limited():
		return withCommands(out, replayed, req)
	case out.GetChangeCount() > 0:
		// A team gets no commands, because one can concern several groups. A placeholder carries the entry's time of day.
		withheld := &weirv1.LogCommand{Kind: "withheld", Verdict: &weirv1.Verdict{Accepted: true, Reason: fsm.Accepted.String()}}
		for i := range replayed.Proposals {
			withheld.WallMs = max(withheld.GetWallMs(), replayed.Proposals[i].WallMS)
		}
		out.Commands, out.CommandCount = []*weirv1.LogCommand{withheld}, 1
		return out
	default:
		return nil
	}
}

// withCommands completes an entry that has its changes. It returns nil if the request selects neither a change nor a command.
func withCommands(out *weirv1.LogEntry, replayed *replayedEntry, req *weirv1.ListEntriesRequest) *weirv1.LogEntry {
	f := req.GetFilter()
	out.CommandCount = uint32(len(replayed.Proposals))
	selected, unfiltered := out.GetChangeCount() > 0, new(subject).matches(f)
	var named, others []int // the commands that name the filter's objects are listed in preference
	for i := range replayed.Proposals {
		switch command := replayed.Proposals[i].Command; {
		case command.Kind() == fsm.KindTick || command.Kind() == fsm.KindAdvanceCheckpoint:
			selected, others = selected || (unfiltered && req.GetPeriodic()), append(others, i)
		case commandSubject(command, &replayed.verdicts[i].Facts).matches(f):
			selected, named = selected || unfiltered || !replayed.verdicts[i].OK(), append(named, i)
		default:
			others = append(others, i)
		}
	}
	if !selected {
		return nil
	}
	listed := slices.Concat(named, others)[:min(len(replayed.Proposals), maxEntryItems)]
	slices.Sort(listed)
	for _, i := range listed {
		out.Commands = append(out.Commands, describeCommand(replayed.diff.After, &replayed.Proposals[i], replayed.verdicts[i]))
	}
	return out
}

func commandSubject(command fsm.Command, f *fsm.Facts) *subject {
	about := &subject{
		changefeed: f.Changefeed, nodes: []fsm.NodeName{f.Node}, dispatchers: []fsm.DispatcherID{f.Dispatcher},
		operators: [2]fsm.OpID{f.Operator},
	}
	if admit, ok := command.(*fsm.AdmitOperator); ok {
		about.kind, about.nodes = weirv1.ObjectKind_OBJECT_KIND_OPERATOR, append(about.nodes, admit.From, admit.To)
		about.dispatchers = append(append(about.dispatchers, admit.Dispatcher), admit.Sources...)
	}
	return about
}

func describeCommand(view *fsm.View, p *fsm.Proposal, v fsm.Verdict) *weirv1.LogCommand {
	v.Items = nil
	command := p.Command
	if view.Meta().Level < fsm.Level8 {
		command = fsm.WithoutWorkerText(command)
	}
	out := &weirv1.LogCommand{
		Kind: p.Command.Kind().String(), Fields: commandtext.Fields(command, maxFieldItems), By: render.ValidText(p.By),
		RequestId: render.ValidText(string(p.Request)), WallMs: p.WallMS, Verdict: render.Verdict(view, v),
	}
	for i, field := range out.GetFields() {
		if len(field) > maxFieldSize {
			field = field[:maxFieldSize] + "..."
		}
		out.Fields[i] = render.ValidText(field)
	}
	return out
}
