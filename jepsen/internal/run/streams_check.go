package run

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/model"
)

// Watch streams are checked against two sources. The admission workload keeps the whole log, so the model predicts their
// changes. The watch workload compacts its log and installs snapshots, so it takes them from the placement histories.

const placementsFile = "placements.jsonl"

// modelState returns what model.Objects has for the object, or "" if the model has no such object.
func modelState(c *weirv1.Change) string {
	switch d, n := c.GetDispatcher(), c.GetNode(); {
	case c.GetType() == weirv1.ChangeType_CHANGE_TYPE_DELETED:
		return ""
	case d != nil:
		phase := strings.ToLower(strings.TrimPrefix(d.GetPhase().String(), "PHASE_"))
		return fmt.Sprint(model.Placement{Phase: phase, Node: d.GetNode(), Epoch: d.GetEpoch(), Operator: d.GetOperator()})
	case c.GetOperator() != nil:
		return model.OperatorState(c.GetOperator().GetAborting())
	case n != nil:
		status := n.GetStatus()
		return model.NodeState(n.GetIncarnation(), status == weirv1.NodeStatus_NODE_STATUS_LIVE, status == weirv1.NodeStatus_NODE_STATUS_FENCED)
	default:
		return ""
	}
}

func checkStreamsAgainstLog(ctx context.Context, rec *recording, s *Summary) error {
	return checkStreams(rec, s, func() (expected []checker.Change, _ error) {
		log, err := logOf(ctx, rec)
		if err != nil {
			return nil, err
		}
		var before map[string]string
		_, err = model.Replay(rec.setting.Aged.accepted(model.Read(log)), func(m *model.Model) {
			now := m.Objects()
			for object, state := range now {
				if before[object] != state {
					expected = append(expected, checker.Change{Index: m.Index, Object: object, State: state})
				}
				delete(before, object)
			}
			for object := range before {
				expected = append(expected, checker.Change{Index: m.Index, Object: object})
			}
			before = now
		})
		return expected, err
	})
}

func placedOn(node string, epoch uint64) string {
	return fmt.Sprintf("placed on %s under epoch %d", node, epoch)
}

// placementState describes the placement that a change begins for a followed dispatcher, or returns "".
func (w *watching) placementState(c *weirv1.Change) string {
	if d := c.GetDispatcher(); d.GetPlacedAt() == c.GetIndex() && slices.Contains(w.follow, d.GetId()) {
		return placedOn(d.GetNode(), d.GetEpoch())
	}
	return ""
}

// savePlacements saves the beginning of each placement as a change that the watchers must have seen. It omits a placement that
// ended in the entry that began it, because a stream has only the net change of an entry.
func (w *watching) savePlacements(ctx context.Context) error {
	var begun []checker.Change
	for _, id := range w.follow {
		h, err := w.admin.History(ctx, id, nil)
		if err != nil {
			return fmt.Errorf("read the history of dispatcher %d: %w", id, err)
		}
		object := fmt.Sprint("dispatcher ", id)
		for _, r := range h.GetRecords() {
			if r.GetEndedAt() > r.GetPlacedAt() {
				begun = append(begun, checker.Change{Index: r.GetPlacedAt(), Object: object, State: placedOn(r.GetNode(), r.GetEpoch())})
			}
		}
		if d := h.GetDispatcher(); d.GetEpoch() != 0 {
			begun = append(begun, checker.Change{Index: d.GetPlacedAt(), Object: object, State: placedOn(d.GetNode(), d.GetEpoch())})
		}
	}
	return jsonfile.WriteLines(w.path(placementsFile), begun)
}

func checkStreamsAgainstHistory(_ context.Context, rec *recording, s *Summary) error {
	return checkStreams(rec, s, func() ([]checker.Change, error) {
		return jsonfile.ReadLines[checker.Change](rec.path(placementsFile))
	})
}

func checkStreams(rec *recording, s *Summary, expect func() ([]checker.Change, error)) error {
	path := rec.path(streamsFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) { // the summary notes that the streams were skipped
		return nil
	}
	segments, err := jsonfile.ReadLines[checker.Segment](path)
	if err != nil {
		return err
	}
	expected, err := expect()
	if err != nil {
		return err
	}
	r := checker.Streams(segments, expected)
	s.add(r)
	s.count("expected changes compared with watch streams", float64(r.Figures["expected changes compared"]), 20)
	s.count("watch streams resumed", float64(r.Figures["resumptions"]), 1)
	return nil
}
