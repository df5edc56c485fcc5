// Package nemesis defines which faults the scripted workloads inject, and the records of nemesis.jsonl.
//
// Each plan converts minimum counts into a [fault.Quota]: [Killer] for the workload kills, [AgentFaultPlan] for fence-faults,
// and [ReplicationFaultPlan] for pg-e2e. Package fault implements the faults and fills the quota.
package nemesis
