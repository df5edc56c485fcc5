package run

import "context"

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Play is the former name of Execution.
//
// Deprecated: Use [Execution].
type Play = Execution

// Stage is the former name of Environment.
//
// Deprecated: Use [Environment].
type Stage = Environment

// Play is the former name of UseCase.
//
// Deprecated: Use [Options.UseCase].
func (o *Options) Play(name string) error { return o.UseCase(name) }

// Share is the former name of RetryInconclusive.
//
// Deprecated: Use [RetryInconclusive].
func Share(ctx context.Context, o *Options, execute func(context.Context, *Options) error) error {
	return RetryInconclusive(ctx, o, execute)
}

// Again is the former name of Recheck.
//
// Deprecated: Use [Recheck].
func Again(ctx context.Context, o *Options, dir string) error { return Recheck(ctx, o, dir) }

// Excuse is the former name of MarkRetried.
//
// Deprecated: Use [MarkRetried].
func Excuse(dir, again string) error { return MarkRetried(dir, again) }

// Seat is the former name of ProcessInfo.
//
// Deprecated: Use [ProcessInfo].
type Seat = ProcessInfo

// Tenancy is the former name of Placement.
//
// Deprecated: Use [Placement].
type Tenancy = Placement

// Broken is the former name of ViolationCount.
//
// Deprecated: Use [Summary.ViolationCount].
func (s *Summary) Broken() int { return s.ViolationCount() }

// Lacks is the former name of MissedMinimums.
//
// Deprecated: Use [Summary.MissedMinimums].
func (s *Summary) Lacks() []string { return s.MissedMinimums() }

// Doubtful is the former name of Inconclusive.
//
// Deprecated: Use [Summary.Inconclusive].
func (s *Summary) Doubtful() bool { return s.Inconclusive() }
