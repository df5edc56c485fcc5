package dispatcher

// This file keeps the names that releases 0.1.0 and 0.2.0 exported and that have been replaced.

// EventNote records one step of one dispatcher at a barrier.
//
// Deprecated: Use [BarrierStep].
type EventNote = BarrierStep

// EventKind is a step that a dispatcher takes at a barrier.
//
// Deprecated: Use [BarrierStepKind].
type EventKind = BarrierStepKind

// The steps at a barrier.
//
// Deprecated: Use [BarrierStepWaiting] and the other constants of [BarrierStepKind].
const (
	EventWaiting = BarrierStepWaiting
	EventWritten = BarrierStepWritten
	EventPassed  = BarrierStepPassed
)

// CallEvent is the kind of sink call that writes a barrier.
//
// Deprecated: Use [CallBarrier].
const CallEvent = CallBarrier

// StandState is the state of a dispatcher that is blocked at a barrier.
//
// Deprecated: Use [WaitState].
type StandState = WaitState

// The states of a dispatcher that is blocked at a barrier.
//
// Deprecated: Use [WaitStateWaiting] and the other constants of [WaitState].
const (
	StandWaiting   = WaitStateWaiting
	StandWriting   = WaitStateWriting
	StandWritten   = WaitStateWritten
	StandPassing   = WaitStatePassing
	StandPast      = WaitStatePast
	StandForgotten = WaitStateForgotten
)
