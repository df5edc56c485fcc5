// Package fault defines the faults that the harness injects, and schedules them.
//
// A [Kind] describes what a fault needs from its [Environment], and how to inject and heal it. The [Scheduler] follows a seeded
// schedule in which faults run alone, overlap, or are triggered by cluster events. Alternatively it runs a script, which fills
// a [Quota] of faults or injects single ones.
//
// Some kinds are procedures: operating tasks, such as replacing a server, that are carried out with the weir command while
// other faults go on.
//
// Every injected fault is healed before [Scheduler.Run] returns and produces one [Record]. Quorum is preserved unless the kind
// takes a [Majority].
package fault
