package history

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

type event = weirv1.HistoryEvent

// The values of HistoryEvent.kind.
const (
	kindRequest  = "request"
	kindLeader   = "leader"
	kindNode     = "node"
	kindFailure  = "failure"
	kindSchema   = "schema"
	kindBarrier  = "barrier"
	kindConcern  = "concern"
	kindResolved = "resolved"
)

const (
	warning        = weirv1.Severity_SEVERITY_WARNING
	actionRequired = weirv1.Severity_SEVERITY_ACTION_REQUIRED
)

// Events serves ListEvents. cursor is empty for the first page, and next is empty on the last. A cursor is the key of the
// page's first event, so it is valid at any server.
func (r *Recorder) Events(
	ctx context.Context, req *weirv1.ListEventsRequest, cursor string, pageSize int,
) (resp *weirv1.ListEventsResponse, next string, err error) {
	first := key{cmp.Or(req.GetUntilUnixMs(), maxUnixMS), ^uint64(0)}
	if err := checkRange(req.GetSinceUnixMs(), first.unixMS); err != nil {
		return nil, "", err
	}
	if cursor != "" {
		if len(cursor) != 16 {
			return nil, "", apierror.Malformed("page_token", "is invalid")
		}
		first = key{int64(binary.BigEndian.Uint64([]byte(cursor))), binary.BigEndian.Uint64([]byte(cursor[8:]))}
	}
	if err := r.refresh(ctx); err != nil {
		return nil, "", err
	}
	stored := r.store.snapshot()[eventStream]
	resp = &weirv1.ListEventsResponse{}
	if len(stored.records) > 0 {
		resp.OldestUnixMs = slices.MinFunc(stored.records, func(a, b *record) int { return a.compare(b.key) }).unixMS
	}
	size, visible := 0, scope.Of(ctx)
	for _, candidate := range slices.Backward(stored.between(req.GetSinceUnixMs(), first.unixMS)) {
		e := &event{}
		if candidate.compare(first) > 0 || proto.Unmarshal(candidate.payload, e) != nil || !matches(req, e) || !visible.Has(e.GetGroup()) {
			continue
		}
		if len(resp.GetEvents()) == pageSize || size >= render.LargePage {
			position := binary.BigEndian.AppendUint64(nil, uint64(candidate.unixMS))
			return resp, string(binary.BigEndian.AppendUint64(position, candidate.id)), nil
		}
		e.UnixMs = candidate.unixMS
		resp.Events = append(resp.Events, e)
		size += candidate.cost()
	}
	return resp, "", nil
}

func matches(req *weirv1.ListEventsRequest, e *event) bool {
	is := func(wanted, value string) bool { return wanted == "" || wanted == value }
	isOfNode := is(req.GetNode(), e.GetNode()) || is(req.GetNode(), e.GetFormerNode())
	return is(req.GetChangefeed(), e.GetChangefeed()) && is(req.GetGroup(), e.GetGroup()) && isOfNode &&
		(len(req.GetKinds()) == 0 || slices.Contains(req.GetKinds(), e.GetKind())) &&
		(!req.GetOnlyProblems() || e.GetSeverity() != weirv1.Severity_SEVERITY_UNSPECIFIED)
}

func checkRange(sinceMS, untilMS int64) error {
	switch {
	case untilMS < 0 || untilMS > maxUnixMS:
		return apierror.Malformed("until_unix_ms", "is not a time in Unix milliseconds")
	case sinceMS < 0 || sinceMS > maxUnixMS:
		return apierror.Malformed("since_unix_ms", "is not a time in Unix milliseconds")
	case untilMS < sinceMS:
		return apierror.Malformed("since_unix_ms", "is after the end of the range")
	default:
		return nil
	}
}
