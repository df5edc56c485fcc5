package server

import (
	"context"
	"encoding/binary"
	"iter"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const maxOwnershipPage = 100_000

// ListOwnership implements weir.v1. Its page token holds a log index and the number of rows listed so far.
func (s *Server) ListOwnership(ctx context.Context, req *weirv1.ListOwnershipRequest) (*weirv1.ListOwnershipResponse, error) {
	filters := hashStrings("ownership", req.GetChangefeed(), strconv.FormatUint(req.GetAtIndex(), 10))
	if req.GetIncludeGroups() { // the token counts rows, so it is valid for only one of the two lists
		filters++
	}
	token, first, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	index, skip := req.GetAtIndex(), uint64(0)
	if !first {
		if len(token) != 16 {
			return nil, apierror.Malformed("page_token", "is invalid")
		}
		index, skip = binary.BigEndian.Uint64([]byte(token)), binary.BigEndian.Uint64([]byte(token[8:]))
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	switch now := view.Meta().Index; {
	case index == 0 || index == now:
		index = now
		s.watches.Remember(view)
	case index > now && first:
		return nil, &apierror.Error{Kind: apierror.IndexNotYet, Have: now, Want: index}
	case index > now: // another server sent the previous page
		return nil, &apierror.Error{Kind: apierror.IndexNotReached, Have: now, Want: index}
	default:
		view, err = s.watches.StateAt(ctx, index)
		if err != nil {
			return nil, err
		}
	}
	resp, more, err := ownershipPage(view, scope.Of(ctx), req, skip)
	if err != nil {
		return nil, err
	}
	if more {
		next := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, index), skip+uint64(len(resp.GetIds())))
		resp.NextPageToken = pageToken{filters: filters, after: string(next)}.String()
	}
	resp.Header, resp.AtIndex = header, index
	resp.OldestIndex, err = s.replica.OldestIndex()
	return resp, err
}

func ownershipPage(view *fsm.View, visible scope.Scope, req *weirv1.ListOwnershipRequest, skip uint64) (*weirv1.ListOwnershipResponse, bool, error) {
	if name := req.GetChangefeed(); name != "" {
		if _, err := changefeedOrGroupNamed(view, name); err != nil {
			return nil, false, err
		}
	}
	p := &ownershipColumns{
		resp:   &weirv1.ListOwnershipResponse{Generation: uint64(view.Meta().Generation), TimeMs: view.Meta().TimeMS},
		owners: map[fsm.Incarnation]uint32{}, omitKeys: req.GetOmitKeys(),
	}
	group, _ := view.Group(req.GetChangefeed())
	for n := range view.Nodes() {
		if !listsNode(&n, group.Name, req.GetIncludeGroups()) || !visible.Has(n.Group) {
			continue
		}
		p.resp.Nodes = append(p.resp.Nodes, render.Node(view, n))
		p.owners[n.Incarnation] = uint32(len(p.resp.GetNodes()))
	}
	p.size = proto.Size(p.resp)
	limit := maxOwnershipPage
	if n := req.GetPageSize(); n != 0 && n < maxOwnershipPage {
		limit = int(n)
	}
	for feed, table := range tablesInOrder(view, visible, req.GetChangefeed(), req.GetIncludeGroups()) {
		for row := range view.DispatchersOfTable(table.ID) {
			switch rows := len(p.resp.GetIds()); {
			case skip > 0:
				skip--
			case rows == limit || (rows > 0 && p.size >= render.LargePage):
				return p.resp, true, nil
			default:
				p.add(feed, &table, &row)
			}
		}
	}
	return p.resp, false, nil
}

// tablesInOrder yields the tables of one changefeed or group, or of all, each with its changefeed or group.
func tablesInOrder(view *fsm.View, visible scope.Scope, only string, includeGroups bool) iter.Seq2[*fsm.Changefeed, fsm.Table] {
	return func(yield func(*fsm.Changefeed, fsm.Table) bool) {
		for feed := range view.ChangefeedsAndGroups() {
			if only != feed.Name && (only != "" || feed.IsGroup() && !includeGroups) || !visible.Has(feed.WorkerGroup()) {
				continue
			}
			for table := range view.Tables(feed.ID) {
				if !yield(&feed, table) {
					return
				}
			}
		}
	}
}

// ownershipColumns builds a page and estimates its encoded size.
type ownershipColumns struct {
	resp     *weirv1.ListOwnershipResponse
	owners   map[fsm.Incarnation]uint32
	table    *weirv1.OwnershipTable
	size     int
	omitKeys bool
	// end and endText are the previous row's upper bound, which is usually the next row's lower bound.
	end, endText string
}

func (p *ownershipColumns) add(feed *fsm.Changefeed, table *fsm.Table, row *fsm.Dispatcher) {
	r := p.resp
	if p.table.GetId() != int64(table.ID) {
		p.table = &weirv1.OwnershipTable{
			Id: int64(table.ID), Changefeed: feed.Name, Schema: table.Schema, Name: table.Name, Trigger: table.Trigger, Dropping: table.Dropping,
			Shard: feed.IsGroup(),
		}
		r.Tables, p.size = append(r.Tables, p.table), p.size+proto.Size(p.table)+8
	}
	p.table.Rows++
	r.Ids, r.Operators = append(r.Ids, uint64(row.ID)), append(r.Operators, uint64(row.Slot))
	r.Owners, r.Phases = append(r.Owners, p.owners[row.Incarnation]), append(r.Phases, uint32(row.Phase))
	const numbersAndTags = 14
	p.size += numbersAndTags
	if row.Slot != 0 {
		p.size += binary.MaxVarintLen64
	}
	if !p.omitKeys {
		p.addKeys(row.Span)
	}
}

func (p *ownershipColumns) addKeys(span fsm.Span) {
	r, startText := p.resp, p.endText
	if span.Start != p.end {
		startText = render.KeyText(span.Start)
	}
	p.end, p.endText = span.End, render.KeyText(span.End)
	r.StartKeys = append(r.StartKeys, []byte(span.Start))
	r.StartTexts, r.EndTexts = append(r.StartTexts, startText), append(r.EndTexts, p.endText)
	p.size += len(span.Start) + len(startText) + len(p.endText)
}
