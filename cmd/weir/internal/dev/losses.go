package dev

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// These are the faults in which the cluster loses an agent or its leader.

// chooseVictim waits until choose names a running agent, and returns that agent with its dispatchers.
func (d *demo) chooseVictim(ctx context.Context, choose func([]*weirv1.Dispatcher) string) (victim *child, owned []*weirv1.Dispatcher, err error) {
	err = until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		all, err := d.dispatchers(ctx)
		name := choose(all)
		owned = slices.DeleteFunc(all, func(one *weirv1.Dispatcher) bool { return one.GetNode() != name })
		victim = d.fleet.byName(name)
		return victim != nil && victim.running(), err
	})
	return victim, owned, err
}

// killTrigger kills the node on which the trigger runs, waits until its dispatchers run elsewhere, and restarts it.
func (d *demo) killTrigger(ctx context.Context, r *faultResults) error {
	victim, owned, err := d.chooseVictim(ctx, ownerOfTrigger)
	if err != nil {
		return err
	}
	pid := victim.pid()
	if !victim.kill() {
		return fmt.Errorf("node %s (pid %d) exited before it could be killed: %s", victim.name, pid, victim.exitStatus())
	}
	d.logf("kill -9 of node %s (pid %d), the owner of %d dispatchers: %s", victim.name, pid, len(owned), ids(owned))
	if err := d.awaitTakeover(ctx, r, "killed node "+victim.name, owned); err != nil {
		return err
	}
	return d.restart(ctx, victim, d.holdsLease(victim))
}

// cutOffOwner partitions the node with most work from the servers. The node keeps running and can still reach the sink, so only the node
// itself can end its writes in time.
func (d *demo) cutOffOwner(ctx context.Context, r *faultResults) error {
	victim, owned, err := d.chooseVictim(ctx, busiest)
	if err != nil {
		return err
	}
	began := clock.System().Now().Boot
	heal := victim.link.partition()
	defer heal()
	d.logf("node %s, the owner of %d dispatchers, is cut off from the servers: %s", victim.name, len(owned), ids(owned))
	if err := d.awaitTakeover(ctx, r, "partitioned node "+victim.name, owned); err != nil {
		return err
	}
	ends, err := d.byEnd(ctx, owned) // the scheduler may have moved one just before the partition
	if err != nil {
		return err
	}
	// The ledgers are read during the partition, so the node cannot have been told to stop.
	events, err := readAgentEvents(d.fleet.dir)
	if err != nil {
		return err
	}
	margin, err := fencingMargin(events, show.Token(owned[0].GetIncarnation()), ends[fsm.EndedByExpiry], int64(began))
	if err != nil {
		return err
	}
	r.seen.selfFencing = fmt.Sprintf("%s was cut off from the servers, and stopped writing %s before its work moved.", victim.name, margin.Round(time.Millisecond))
	heal()
	d.logf("node %s had stopped itself %s before the first successor began; its partition ends", victim.name, margin.Round(time.Millisecond))
	return until(ctx, faultLimit, d.holdsLease(victim))
}

func (d *demo) awaitTakeover(ctx context.Context, r *faultResults, victim string, owned []*weirv1.Dispatcher) error {
	began := time.Now()
	r.victims = append(r.victims, owned...)
	if err := until(ctx, faultLimit, func(ctx context.Context) (bool, error) { return d.takenOver(ctx, owned) }); err != nil {
		return fmt.Errorf("the dispatchers %s of %s do not run elsewhere: %w", ids(owned), victim, err)
	}
	d.summarize(r, "%d dispatchers of %s ran elsewhere after %s", len(owned), victim, since(began))
	return nil
}

func (d *demo) holdsLease(agent *child) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		nodes, err := d.api.Nodes(ctx, nil)
		return slices.ContainsFunc(nodes, func(n *weirv1.Node) bool {
			return n.GetName() == agent.name && n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && n.GetLease().GetGateOpen()
		}), err
	}
}

func ownerOfTrigger(all []*weirv1.Dispatcher) string {
	for _, one := range all {
		if one.GetTrigger() {
			return one.GetNode()
		}
	}
	return ""
}

func busiest(all []*weirv1.Dispatcher) string {
	load := map[string]int{}
	for _, one := range all {
		if one.GetPhase() == weirv1.Phase_PHASE_RUNNING {
			load[one.GetNode()]++
		}
	}
	name := ""
	for _, one := range all { // id order breaks ties deterministically
		if n := one.GetNode(); n != "" && (name == "" || load[n] > load[name]) {
			name = n
		}
	}
	return name
}

func ids(all []*weirv1.Dispatcher) string {
	return strings.Join(show.Rows(all, func(one *weirv1.Dispatcher) string { return fmt.Sprint(one.GetId()) }), ", ")
}

// takenOver reports whether each dispatcher that still exists runs under a later epoch.
func (d *demo) takenOver(ctx context.Context, before []*weirv1.Dispatcher) (bool, error) {
	all, err := d.dispatchers(ctx)
	if err != nil {
		return false, err
	}
	for _, b := range before {
		at := slices.IndexFunc(all, func(one *weirv1.Dispatcher) bool { return one.GetId() == b.GetId() })
		if at < 0 {
			continue // its table was dropped meanwhile
		}
		if one := all[at]; one.GetEpoch() <= b.GetEpoch() || one.GetPhase() != weirv1.Phase_PHASE_RUNNING {
			return false, nil
		}
	}
	return true, nil
}

// killLeader kills the leader, and checks that its successor knows every owner.
func (d *demo) killLeader(ctx context.Context, r *faultResults) error {
	before, err := d.dispatchers(ctx)
	if err != nil {
		return err
	}
	before = slices.DeleteFunc(before, func(one *weirv1.Dispatcher) bool { return one.GetPhase() != weirv1.Phase_PHASE_RUNNING })
	former, leader, err := d.replaceLeader(ctx, r)
	if err != nil {
		return err
	}
	// An owner that the new leader has not heard could still be expired.
	for _, one := range before {
		if err := until(ctx, faultLimit, d.holdsLease(d.fleet.byName(one.GetNode()))); err != nil {
			return fmt.Errorf("node %s has no lease from the new leader: %w", one.GetNode(), err)
		}
	}
	ends, err := d.byEnd(ctx, before)
	if err != nil {
		return err
	}
	kept := len(ends[inForce])
	if moved := len(ends[fsm.EndedByOperator]); kept == 0 || kept+moved < len(before) { // the scheduler keeps balancing
		return fmt.Errorf("of %d dispatchers, only %d kept their owners through the election, and %d were moved", len(before), kept, moved)
	}
	r.seen.ownership = fmt.Sprintf("%s was killed, and %d dispatchers kept their owners under its successor %s.", former, kept, leader)
	return nil
}

// replaceLeader kills the leader, waits for the next one, and starts the server again. It returns the names of both.
func (d *demo) replaceLeader(ctx context.Context, r *faultResults) (former, leader string, err error) {
	var victim *child
	var term uint64
	err = until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		status, err := d.api.Status(ctx, false, nil)
		victim, term = d.fleet.byName(status.GetLeader()), status.GetTerm()
		return victim != nil && victim.running(), err
	})
	if err != nil {
		return "", "", err
	}
	pid, began := victim.pid(), time.Now()
	if !victim.kill() {
		return "", "", fmt.Errorf("server %s (pid %d) exited before it could be killed: %s", victim.name, pid, victim.exitStatus())
	}
	d.logf("kill -9 of server %s (pid %d), the leader of term %d", victim.name, pid, term)
	var next *weirv1.GetStatusResponse
	err = until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		var err error
		next, err = d.api.Status(ctx, false, nil)
		return next.GetTerm() > term && next.GetLeader() != "" && next.GetLeader() != victim.name, err
	})
	if err != nil {
		return "", "", fmt.Errorf("no new leader: %w", err)
	}
	d.summarize(r, "server %s became leader, in term %d, %s after the leader %s was killed",
		next.GetLeader(), next.GetTerm(), since(began), victim.name)
	return victim.name, next.GetLeader(), d.restart(ctx, victim, func(ctx context.Context) (bool, error) {
		status, err := d.api.Status(ctx, true, nil)
		return slices.ContainsFunc(status.GetMembers(), func(m *weirv1.Member) bool {
			return m.GetId() == victim.name && m.GetReachable() && m.GetInContact()
		}), err
	})
}

// restart starts a killed child as a new process and waits until it has joined.
func (d *demo) restart(ctx context.Context, c *child, joined func(context.Context) (bool, error)) error {
	if err := d.fleet.start(c); err != nil {
		return err
	}
	d.logf("%s %s is restarted (pid %d)", c.role, c.name, c.pid())
	if err := until(ctx, faultLimit, joined); err != nil {
		return fmt.Errorf("%s %s has not rejoined: %w", c.role, c.name, err)
	}
	return nil
}
