// Package nemesis defines the fault quotas of the workloads kills, fence-faults and pg-e2e, and the records of nemesis.jsonl.
// Package fault implements the faults. The Run methods apply a quota to a cluster outside the runner.
package nemesis
