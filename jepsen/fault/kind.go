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
	"github.com/weir-project/weir/jepsen/hosts"
)

// Family groups kinds by what they break.
type Family string

// The families.
const (
	Processes Family = "process"
	Network   Family = "network"
	Clocks    Family = "clock"
	Disks     Family = "disk"
	// Work: commands of the product that disturb what is going on.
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
	// ControlsServers: the fault decides when its targets run, so the workload must not restart them.
	ControlsServers Needs = 1 << iota
	// Rewinds: the fault discards the end of the log. A run has at most one fault of each such kind.
	Rewinds
)

// hold names what a fault has of its targets: two faults that hold the same cannot have one target.
func (k *Kind) hold() string {
	switch k.Family {
	case Network:
		return "connections"
	case Work:
		return "work"
	case Membership, Certificates, Versions, Recovery:
		if k.Takes == Nothing { // the target may crash in the middle of the procedure
			return "procedure"
		}
	case Processes, Clocks, Disks:
	}
	return "process"
}

// Takes says what a fault takes away from the servers while it lasts.
type Takes uint8

// What can be taken.
const (
	// Nothing: every server still works with the others.
	Nothing Takes = iota
	// ItsTargets: the servers among the targets are lost to the others.
	ItsTargets
	// Majority: nobody can decide anything meanwhile, and that is as it should be.
	Majority
)

// Kind is one way to break something.
type Kind struct {
	Name   string
	Family Family
	// Does is one sentence for people; How says how it is injected and mended.
	Does, How string
	// Missing is why it cannot be done with this cluster, "" if it can; nil: it always can.
	Missing func(s *Scene) string
	Takes   Takes
	Needs   Needs
	// Procedure marks a sequence of steps that an operator takes. Only one runs at a time. One that takes the majority first
	// waits for all other faults to end.
	Procedure bool
	// OptIn kinds change the whole run, and come only if they are named.
	OptIn bool
	// Least and Most bound how long it lasts.
	Least, Most time.Duration
	// Aim chooses targets among those that are free; none: not now.
	Aim aim
	// Begin breaks it and returns how to mend it.
	Begin func(ctx context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) (Injury, error)
}

// Injury is a fault that has begun.
type Injury struct {
	// Detail says what was done to whom, for the record.
	Detail string
	// Mend ends it. It must work whatever state the targets are in.
	Mend func(ctx context.Context) error
	// Instants are those within the fault at which something decisive was done, on CLOCK_BOOTTIME; asked for when it is
	// mended. May be nil.
	Instants func() []int64
	// Proof looks from outside, soon after the beginning, whether it is really there; an error says what speaks against it.
	// Nil: that it began without an error is proof enough.
	Proof func(ctx context.Context) error
}

// Scene is what faults act on.
type Scene struct {
	Cluster *cluster.Cluster
	// Net joins the processes' hosts; nil: they have none.
	Net *hosts.Net
	// Disks are those of the servers, by name; none: they have none of their own.
	Disks map[string]*disk.Disk
	// Admin sends commands of the product, by a way that no fault of the network reaches.
	Admin *client.Client
	// InContact says whether a server hears a leader, or leads.
	InContact func(ctx context.Context, server string) bool
	// Leader names the server that leads now, "" if none is known to.
	Leader func(ctx context.Context) string
	// Lease is how long an agent may write without hearing from a leader, Heartbeat how often it asks.
	Lease, Heartbeat time.Duration
	// KeepsLog is set if the servers never compact their Raft logs.
	KeepsLog bool
	// Forbids is what the workload does not tolerate.
	Forbids Needs
	// Level is the feature level that the cluster started with.
	Level uint32
	// TLS is set if the cluster uses mutual TLS.
	TLS bool
	// Release is the released binary, if the servers started with it. NoRelease says why they could not.
	Release, NoRelease string
	// Dial connects to a server as Admin does.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Restored is called before a restored server starts.
	Restored func(history.Restore)
}

// Find returns the kinds of these names, all but the opt-in ones for none. A name may also be that of a family, or the
// first word of several: kill stands for kill-leader, kill-follower and so on.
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
			if known = true; !slices.Contains(list, k) {
				list = append(list, k)
			}
		}
		if !known {
			return nil, fmt.Errorf("fault %q is not known; `jepsen list` names them all", name)
		}
	}
	return list, nil
}

// none says whether nothing is to break.
func none(names []string) bool { return len(names) == 1 && names[0] == "none" }

// Choose returns those of the kinds of these names that work here, and says of each other one why it does not. If names are
// given, there must be one.
func Choose(s *Scene, names []string) (can []*Kind, left []string, err error) {
	list, err := Find(names)
	for _, k := range list {
		if why := k.missing(s); why != "" {
			left = append(left, k.Name+": "+why)
			continue
		}
		can = append(can, k)
	}
	if err == nil && len(can) == 0 && len(names) > 0 && !none(names) {
		err = fmt.Errorf("none of the faults %v can be made here; %s", names, strings.Join(left, "; "))
	}
	return can, left, err
}

func (k *Kind) missing(s *Scene) string {
	switch conflict := k.Needs & s.Forbids; {
	case conflict&ControlsServers != 0:
		return "this workload restarts the processes itself"
	case conflict&Rewinds != 0:
		return "this workload's checkers need the log entries that a restore discards"
	case k.Missing == nil:
		return ""
	default:
		return k.Missing(s)
	}
}
