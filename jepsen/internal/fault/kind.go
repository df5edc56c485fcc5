package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/disk"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/hosts"
)

// Family groups kinds by what they break.
type Family string

// The families.
const (
	Processes Family = "process"
	Network   Family = "network"
	Clocks    Family = "clock"
	Disks     Family = "disk"
	// Work faults are Weir commands that disrupt running work.
	Work Family = "work"
	// The remaining families are procedures of an operator.
	Membership   Family = "membership"
	Certificates Family = "certificate"
	Versions     Family = "version"
	Recovery     Family = "recovery"
)

// Needs is a set of things that a workload must tolerate to run with a kind.
type Needs uint8

const (
	// ControlsServers means that the fault decides when its targets run, so the workload must not restart them.
	ControlsServers Needs = 1 << iota
	// Rewinds means that the fault discards the end of the log. A run has at most one fault of each such kind.
	Rewinds
)

// resource names what a fault occupies on its targets. Faults that occupy the same resource cannot share a target.
func (k *Kind) resource() string {
	switch k.Family {
	case Network, Sinks:
		if !k.Procedure { // the network procedures restart their target, so they occupy the process
			return "connections"
		}
	case Work:
		return "work"
	case Membership, Certificates, Versions, Recovery:
		if k.Takes == Nothing { // so that another fault can crash the target in the middle of the procedure
			return "procedure"
		}
	case Processes, Clocks, Disks:
	}
	return "process"
}

// Takes is a fault's effect on the Raft quorum.
type Takes uint8

// The effects on the quorum.
const (
	// Nothing leaves all servers available.
	Nothing Takes = iota
	// ItsTargets makes the targeted servers unavailable.
	ItsTargets
	// Majority deliberately loses quorum.
	Majority
)

// Kind is a type of fault.
type Kind struct {
	Name   string
	Family Family
	// Does summarizes the fault. How describes its injection and healing.
	Does, How string
	// Missing returns why the fault is unavailable, or "". If nil, it is always available.
	Missing func(env *Environment) string
	Takes   Takes
	Needs   Needs
	// Procedure marks a sequence of steps that an operator takes. Only one runs at a time. One that takes the majority first
	// waits for all other faults to end.
	Procedure bool
	// OptIn marks a kind that changes how the whole run is set up or checked. It is injected only if it is named.
	OptIn bool
	// Least and Most bound the duration.
	Least, Most time.Duration
	// Aim chooses the targets.
	Aim targetSelector
	// Begin injects the fault.
	Begin func(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error)
}

// Injection is a fault that has been injected, with the functions that verify and heal it.
type Injection struct {
	// Detail describes the fault and its targets.
	Detail string
	// Mend heals the fault. Other faults overlap, so it must work whether the targets are running, paused or gone.
	Mend func(ctx context.Context) error
	// Instants optionally returns the CLOCK_BOOTTIME of the fault's key steps. It is called after Mend.
	Instants func() []int64
	// Proof optionally verifies, soon after injection, that the fault is in effect.
	Proof func(ctx context.Context) error
}

// Infallible adapts a function that cannot fail for use as [Injection.Mend].
func Infallible(heal func()) func(context.Context) error {
	return func(context.Context) error {
		heal()
		return nil
	}
}

// Environment is the environment that faults act on.
type Environment struct {
	Cluster *cluster.Cluster
	// Net is the virtual network, or nil without namespaces.
	Net *hosts.Net
	// Disks holds the servers' dedicated disks by name, if they have any.
	Disks map[string]*disk.Disk
	// Admin is a client that network faults do not affect.
	Admin *client.Client
	// InContact reports whether a server is the leader or in contact with it.
	InContact func(ctx context.Context, server string) bool
	// Leader returns the current leader, or "".
	Leader func(ctx context.Context) string
	// Lease and Heartbeat are the agents' lease duration and heartbeat interval.
	Lease, Heartbeat time.Duration
	// KeepsLog is set if the servers never compact their Raft logs.
	KeepsLog bool
	// Forbids is what the workload does not tolerate.
	Forbids Needs
	// TLS is set if the cluster uses mutual TLS.
	TLS bool
	// Release is the binary of the previous release, if the servers started with it. NoRelease says why they could not.
	Release, NoRelease string
	// Dial connects to a server as Admin does.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Restored is called before a restored server starts.
	Restored func(history.Restore)
}

// Find returns the kinds with the given names. A name may also be that of a family, or the first word of several kinds: kill
// stands for kill-leader, kill-follower and so on. Without names it returns all kinds that are not opt-in. The single name
// "none" selects no kind.
func Find(names []string) ([]*Kind, error) {
	all := Catalogue()
	switch {
	case len(names) == 0:
		return slices.DeleteFunc(all, func(k *Kind) bool { return k.OptIn }), nil
	case none(names):
		return nil, nil
	}
	var list []*Kind
	for _, name := range names {
		known := false
		for _, k := range all {
			if k.Name != name && string(k.Family) != name && !strings.HasPrefix(k.Name, name+"-") {
				continue
			}
			known = true
			if !slices.Contains(list, k) {
				list = append(list, k)
			}
		}
		if !known {
			return nil, fmt.Errorf("unknown fault %q; see `jepsen list`", name)
		}
	}
	return list, nil
}

// none reports whether names disables all faults.
func none(names []string) bool { return len(names) == 1 && names[0] == "none" }

// Choose returns the named kinds that are available, and a reason for each that is not. It fails if kinds were named and
// none is available.
func Choose(env *Environment, names []string) (available []*Kind, reasons []string, err error) {
	list, err := Find(names)
	for _, k := range list {
		if why := k.Unavailable(env); why != "" {
			reasons = append(reasons, k.Name+": "+why)
			continue
		}
		available = append(available, k)
	}
	if err == nil && len(available) == 0 && len(names) > 0 && !none(names) {
		err = fmt.Errorf("none of the faults %v is available; %s", names, strings.Join(reasons, "; "))
	}
	return available, reasons, err
}

// Unavailable returns why the kind is unavailable in env, or "".
func (k *Kind) Unavailable(env *Environment) string {
	switch conflict := k.Needs & env.Forbids; {
	case conflict&ControlsServers != 0:
		return "this workload restarts the processes itself"
	case conflict&Rewinds != 0:
		return "this workload's checkers need the log entries that a restore discards"
	case k.Missing == nil:
		return ""
	default:
		return k.Missing(env)
	}
}
