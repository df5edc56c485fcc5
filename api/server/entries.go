package server

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/commandtext"
)

// These bound the description of one entry.
const (
	maxEntryItems = 100
	maxEntrySize  = 256 << 10
	maxFieldItems = 8
	maxFieldSize  = 512
)

// ListEntries implements weir.v1. The log holds neither verdicts nor changes, so it replays a window of entries. The page
// token is the index at the border of the entries that remain.
func (s *Server) ListEntries(ctx context.Context, req *weirv1.ListEntriesRequest) (*weirv1.ListEntriesResponse, error) {
	log, err := s.log()
	if err != nil {
		return nil, err
	}
	f := req.GetFilter()
	if err := checkFilter(f); err != nil {
		return nil, err
	}
	filters := hashStrings("entries", f.GetChangefeed(), f.GetNode(), fmt.Sprint(
		req.GetFromIndex(), req.GetToIndex(), req.GetDescending(), req.GetPeriodic(),
		f.GetKinds(), f.GetDispatcher(), f.GetOperator(), f.GetWatermarks()))
	border, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.ListEntriesResponse{Header: header}
	resp.OldestIndex, err = log.OldestIndex()
	if err != nil {
		return nil, err
	}
	after, through, err := entryRange(req, border, resp.GetOldestIndex(), view.Meta().Index)
	if err != nil || after >= through {
		return resp, err
	}
	if req.GetDescending() {
		resp.Entries, border, err = s.newestEntries(ctx, log, req, after, through)
	} else {
		resp.Entries, border, err = s.oldestEntries(ctx, log, req, after, through)
	}
	if after < border && border < through {
		resp.NextPageToken = numberPage(filters, border)
	}
	return resp, err
}

// entryRange returns the entries that remain to be listed: from after+1 to through.
func entryRange(req *weirv1.ListEntriesRequest, border, oldest, newest uint64) (after, through uint64, err error) {
	from, to := req.GetFromIndex(), req.GetToIndex()
	switch {
	case to != 0 && to < from:
		return 0, 0, malformed("to_index", "is less than from_index")
	case border > newest: // another server sent the previous page
		return 0, 0, &Error{Kind: IndexNotReached, Have: newest, Want: border}
	}
	after, through = oldest, newest
	if from != 0 {
		after = max(from-1, 1) // entry 1 is Raft's configuration
	}
	if to != 0 {
		through = min(to, newest)
	}
	switch {
	case border == 0:
	case req.GetDescending():
		through = min(through, border)
	default:
		after = border
	}
	if after < oldest {
		return 0, 0, &Error{Kind: IndexTooOld, Have: oldest, Want: after + 1, Text: fmt.Sprintf(
			"entry %d cannot be replayed: the log is compacted; use entry %d or later", after+1, oldest+1)}
	}
	return after, through, nil
}

// oldestEntries returns the first page of the range, and the last index that it covers.
func (s *Server) oldestEntries(
	ctx context.Context, log Log, req *weirv1.ListEntriesRequest, after, through uint64,
) (page []*weirv1.LogEntry, border uint64, err error) {
	view, err := s.stateAt(ctx, log, after)
	if err != nil {
		return nil, 0, err
	}
	r, size := s.newReplayer(log, view, after), 0
	err = r.each(ctx, min(through, after+maxReplay), func(e *replayedEntry) bool {
		if entry := describeEntry(e, req); entry != nil {
			page, size = append(page, entry), size+proto.Size(entry)
		}
		return len(page) < pageSize(req.GetPageSize()) && size < largePage
	})
	return page, r.index, err
}

// newestEntries returns the last page of the range, newest first, and the index before those that it covers.
func (s *Server) newestEntries(
	ctx context.Context, log Log, req *weirv1.ListEntriesRequest, after, through uint64,
) (page []*weirv1.LogEntry, border uint64, err error) {
	window := uint64(maxReplay)
	if req.GetPageToken() == "" { // clients poll the first page
		window = checkpointEvery
	}
	border = through - min(through, window)
	border = max(after, border-border%checkpointEvery)
	view, err := s.stateAt(ctx, log, border)
	if err != nil {
		return nil, 0, err
	}
	size := 0
	err = s.newReplayer(log, view, border).each(ctx, through, func(e *replayedEntry) bool {
		if entry := describeEntry(e, req); entry != nil {
			page, size = append(page, entry), size+proto.Size(entry)
		}
		for len(page) > pageSize(req.GetPageSize()) || (len(page) > 1 && size > largePage) {
			border, size, page = page[0].GetIndex(), size-proto.Size(page[0]), page[1:]
		}
		return true
	})
	slices.Reverse(page)
	return page, border, err
}

// describeEntry returns nil for an entry that the request does not select.
func describeEntry(e *replayedEntry, req *weirv1.ListEntriesRequest) *weirv1.LogEntry {
	f := req.GetFilter()
	out := &weirv1.LogEntry{Index: e.Index, Term: e.Term, TimeMs: e.diff.After.Meta().TimeMS, CommandCount: uint32(len(e.Proposals))}
	size := 0
	for c := range changesOf(e.diff) {
		if !c.matches(f) {
			continue
		}
		out.ChangeCount++
		if out.GetChangeCount() <= maxEntryItems && size < maxEntrySize {
			message := c.message(e.Index)
			out.Changes, size = append(out.Changes, message), size+proto.Size(message)
		}
	}
	selected, unfiltered := out.GetChangeCount() > 0, new(subject).matches(f)
	var named, others []int // the commands that name the filter's objects are listed in preference
	for i := range e.Proposals {
		switch command := e.Proposals[i].Command; {
		case command.Kind() == fsm.KindTick || command.Kind() == fsm.KindAdvanceCheckpoint:
			selected, others = selected || (unfiltered && req.GetPeriodic()), append(others, i)
		case commandSubject(command, &e.verdicts[i].Facts).matches(f):
			selected, named = selected || unfiltered || !e.verdicts[i].OK(), append(named, i)
		default:
			others = append(others, i)
		}
	}
	if !selected {
		return nil
	}
	listed := slices.Concat(named, others)[:min(len(e.Proposals), maxEntryItems)]
	slices.Sort(listed)
	for _, i := range listed {
		out.Commands = append(out.Commands, describeCommand(e.diff.After, &e.Proposals[i], e.verdicts[i]))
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
	out := &weirv1.LogCommand{
		Kind: p.Command.Kind().String(), Fields: commandtext.Fields(p.Command, maxFieldItems), By: validText(p.By),
		RequestId: validText(string(p.Request)), WallMs: p.WallMS, Verdict: verdictToProto(view, v),
	}
	for i, field := range out.GetFields() {
		if len(field) > maxFieldSize {
			field = field[:maxFieldSize] + "..."
		}
		out.Fields[i] = validText(field)
	}
	return out
}
