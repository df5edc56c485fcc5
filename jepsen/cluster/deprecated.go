package cluster

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Life is the former name of Incarnation.
//
// Deprecated: Use [Incarnation].
type Life = Incarnation

// Lives is the former name of Incarnations.
//
// Deprecated: Use [Process.Incarnations].
func (p *Process) Lives() []Incarnation { return p.Incarnations() }

// Unplug is the former name of ForbidStart.
//
// Deprecated: Use [Process.ForbidStart].
func (p *Process) Unplug() { p.ForbidStart() }

// Plug is the former name of AllowStart.
//
// Deprecated: Use [Process.AllowStart].
func (p *Process) Plug() { p.AllowStart() }

// Excuse is the former name of MarkExitExpected.
//
// Deprecated: Use [Process.MarkExitExpected].
func (p *Process) Excuse() { p.MarkExitExpected() }

// Runs is the former name of Running.
//
// Deprecated: Use [Process.Running].
func (p *Process) Runs() bool { return p.Running() }
