package nemesis

import "github.com/weir-project/weir/jepsen/internal/fault"

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Trouble is the former name of AgentFault.
//
// Deprecated: Use [AgentFault].
type Trouble = AgentFault

// Troubler is the former name of AgentFaultPlan.
//
// Deprecated: Use [AgentFaultPlan].
type Troubler = AgentFaultPlan

// TroubleOf is the former name of AgentFaultOf.
//
// Deprecated: Use [AgentFaultOf].
func TroubleOf(r fault.Record) AgentFault { return AgentFaultOf(r) }

// Breaker is the former name of ReplicationFaultPlan.
//
// Deprecated: Use [ReplicationFaultPlan].
type Breaker = ReplicationFaultPlan
