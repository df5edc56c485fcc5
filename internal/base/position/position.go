// Package position converts positions between the state machine and weir.v1, for the API, the agent's tasks and the CLI.
package position

import (
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// Encode returns the API's form of a position.
func Encode(p fsm.Position) *weirv1.Position {
	return &weirv1.Position{Ts: p.TS, Stage: weirv1.Stage_STAGE_NONE + weirv1.Stage(p.Stage)}
}

// Decode reads a position. Without a stage it lies after everything at its ts, or before everything if the ts is 0.
func Decode(p *weirv1.Position) (fsm.Position, error) {
	switch stage := p.GetStage(); {
	case stage == weirv1.Stage_STAGE_UNSPECIFIED && p.GetTs() == 0:
		return fsm.Position{}, nil
	case stage == weirv1.Stage_STAGE_UNSPECIFIED:
		return fsm.At(p.GetTs()), nil
	case stage < 0 || stage > weirv1.Stage_STAGE_SYNC_POINT:
		return fsm.Position{}, fmt.Errorf("position has the unknown stage %d", stage)
	default:
		return fsm.Position{TS: p.GetTs(), Stage: fsm.Stage(stage - weirv1.Stage_STAGE_NONE)}, nil
	}
}

// IsZero reports whether a position is unset or the very beginning.
func IsZero(p *weirv1.Position) bool {
	at, err := Decode(p)
	return err == nil && at == fsm.Position{}
}
