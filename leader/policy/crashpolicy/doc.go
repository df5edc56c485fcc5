// Package crashpolicy concludes from a group's lost workers whether a shard or a release is killing them.
//
// A shard that crashes its process takes the worker's other shards with it. Failover then gives it to the next worker, so one bad row
// could stop the whole group. A dead worker often cannot say which shard was responsible, but that shard is in every crash. If the others
// are kept apart from it, it soon stands out.
//
// The package is a pure function of the facts in the state (fsm.WorkerLoss), so a new leader reaches the same conclusions, and changing
// it changes no state hash. The scheduler acts on the conclusions, and health reports them.
//
// The policy has five parts:
//
//   - Strikes: a crash counts against each shard that the worker had (strikes.go).
//   - Spreading: the scheduler keeps shards with strikes apart, so that only the cause of the crashes collects more.
//   - Isolation: that shard then runs on a worker of its own (strikes.go).
//   - Backoff: it waits before each retry, the longer the more a crash would cost (waits.go).
//   - Probation: while new workers keep crashing, older ones get the shards, except those that crash at any age (probation.go).
//
// A shard is isolated only on strong evidence: the process has named it, or the crashes come right after its start. Slower crashes are
// left to a person, because a bad release or a failing machine produces the same records. Rules that try to tell those apart either
// starve healthy shards or need exceptions that nobody on call can predict.
//
// docs/shards/scheduling.md states the rules for users, and leader/scheduler/crashes_test.go has the situation that needs each.
package crashpolicy
