// Package fault defines the faults that the harness injects, and schedules them.
//
// A [Kind] describes a fault's requirements and how to inject and heal it. The [Conductor] follows a seeded schedule in
// which faults run alone, overlap, or are triggered by cluster events. Alternatively it runs a script, which fills a
// [Quota] of faults or injects single ones.
//
// Every injected fault is healed before [Conductor.Run] returns and produces one [Record]. Quorum is preserved unless the
// kind takes a [Majority].
package fault
