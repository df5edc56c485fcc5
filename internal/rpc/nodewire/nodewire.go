// Package nodewire converts node session messages to and from weir.v1 protobufs, along with the values that other messages
// share with them, such as positions and spans. It contains no protocol logic. One invalid field fails the whole message.
package nodewire

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// errEmpty means that a oneof is unset, or holds a field unknown to this version.
var errEmpty = errors.New("message is empty or of an unknown type")

// FromStopped encodes a placement and its position.
func FromStopped(p fsm.PlacementPosition) *weirv1.PlacementPosition {
	out := &weirv1.PlacementPosition{Dispatcher: uint64(p.Dispatcher), Epoch: uint64(p.Epoch)}
	if p.HasPosition {
		out.Position = FromPosition(p.Position)
	}
	return out
}

// ToStopped decodes a placement and its position.
func ToStopped(p *weirv1.PlacementPosition) (fsm.PlacementPosition, error) {
	at, err := ToPosition(p.GetPosition())
	return fsm.PlacementPosition{
		Dispatcher: fsm.DispatcherID(p.GetDispatcher()), Epoch: fsm.Epoch(p.GetEpoch()),
		HasPosition: p.GetPosition() != nil, Position: at,
	}, err
}

// FromProgress encodes a dispatcher's progress.
func FromProgress(p session.Progress) *weirv1.Progress {
	out := &weirv1.Progress{
		Dispatcher: uint64(p.Dispatcher), Epoch: uint64(p.Epoch), Position: FromPosition(p.Position), LagMs: p.LagMS,
		Rows: p.Rows, Idle: p.Idle, Copying: p.Copying, StallReason: p.StallReason, StallDetail: p.StallDetail,
		StateAgeMs: p.StateAgeMS, SplitKey: []byte(p.SplitKey),
		CopiedRows: p.CopiedRows, CopyTotal: p.CopyTotal, CopyEtaMs: p.CopyETAMS, SkipReason: p.SkipReason, SkipDetail: p.SkipDetail,
		StaleSinceUnixMs: p.StaleSinceMS, Stall: FromParts(p.Stall), Cursors: string(p.Cursors), LongWrite: p.LongWrite,
		Notes: string(p.Notes),
	}
	if p.HasShardLag {
		out.ShardLagMs = new(p.ShardLagMS)
	}
	return out
}

func toProgress(p *weirv1.Progress) (session.Progress, error) {
	at, err := ToPosition(p.GetPosition())
	return session.Progress{
		Dispatcher: fsm.DispatcherID(p.GetDispatcher()), Epoch: fsm.Epoch(p.GetEpoch()), Position: at, LagMS: p.GetLagMs(),
		Rows: p.GetRows(), Idle: p.GetIdle(), Copying: p.GetCopying(), StallReason: p.GetStallReason(),
		StallDetail: p.GetStallDetail(), StateAgeMS: p.GetStateAgeMs(), SplitKey: string(p.GetSplitKey()),
		CopiedRows: p.GetCopiedRows(), CopyTotal: p.GetCopyTotal(), CopyETAMS: p.GetCopyEtaMs(), StaleSinceMS: p.GetStaleSinceUnixMs(),
		SkipReason: p.GetSkipReason(), SkipDetail: p.GetSkipDetail(), Stall: ToParts(p.GetStall()), Cursors: fsm.Cursors(p.GetCursors()),
		Notes:      fsm.Notes(p.GetNotes()).Storable(),
		ShardLagMS: p.GetShardLagMs(), HasShardLag: p != nil && p.ShardLagMs != nil, LongWrite: p.GetLongWrite(),
	}, err
}

// tryMap is mapSlice for a conversion that can fail. It stops at the first error.
func tryMap[A, B any](in []A, convert func(A) (B, error)) ([]B, error) {
	if len(in) == 0 {
		return nil, nil
	}
	out := make([]B, len(in))
	for i := range in {
		v, err := convert(in[i])
		if err != nil {
			return nil, fmt.Errorf("element %d: %w", i, err)
		}
		out[i] = v
	}
	return out, nil
}

// mapSlice converts every element. It returns nil for an empty slice.
func mapSlice[A, B any](in []A, convert func(A) B) []B {
	if len(in) == 0 {
		return nil
	}
	out := make([]B, len(in))
	for i := range in {
		out[i] = convert(in[i])
	}
	return out
}
