package dev

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shellword"
)

const (
	// listLimit bounds one request for the changefeeds.
	listLimit = 2 * time.Second
	// cleanupLimit bounds the work at all sources and sinks on exit.
	cleanupLimit = 15 * time.Second
)

// footprint lists what a temporary cluster has created in the user's databases, so that weir dev can remove it on exit.
// Once the cluster's directory is deleted, nothing else would: a replication slot would retain WAL forever, and a claim
// would keep other clusters from writing to the sink.
//
// The list is updated while the cluster runs, because the cluster may be unavailable by the time that weir dev exits.
type footprint struct {
	dir     string
	cluster string
	slots   []object // with their publications
	claims  []object
}

// object is a changefeed's slot at a source, or its metadata at a sink.
type object struct{ changefeed, uri string }

// follow updates the footprint until stop is called. stop makes a last update; the other methods may be called only after it.
func (p *footprint) follow(ctx context.Context, c *client.Client) (stop func()) {
	following, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for clock.Sleep(following, clock.SystemTimers{}, watchPeriod) == nil {
			p.update(following, c)
		}
	})
	return func() {
		cancel()
		wg.Wait()
		p.update(context.WithoutCancel(ctx), c)
	}
}

// update reads the cluster's changefeeds. If the cluster does not respond, the previous list stays.
func (p *footprint) update(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	if p.cluster == "" {
		status, err := c.Status(ctx, false, nil)
		if err != nil {
			return
		}
		p.cluster = status.GetCluster()
	}
	if feeds, err := c.Changefeeds(ctx, nil); err == nil {
		p.record(feeds)
	}
}

// record adds the changefeeds' current URIs to the lists. It keeps their earlier URIs, because changing a URI leaves the
// objects at the old one. For a changefeed that has been removed, it forgets the slots, which the removal has dropped, but
// not the metadata at the sink.
func (p *footprint) record(feeds []*weirv1.Changefeed) {
	p.slots = slices.DeleteFunc(p.slots, func(slot object) bool {
		return !slices.ContainsFunc(feeds, func(feed *weirv1.Changefeed) bool { return feed.GetName() == slot.changefeed })
	})
	for _, feed := range feeds {
		slot, claim := object{feed.GetName(), feed.GetSource()}, object{feed.GetName(), feed.GetSink()}
		if fsm.HasSlot(slot.uri) && !slices.Contains(p.slots, slot) {
			p.slots = append(p.slots, slot)
		}
		hasRun, deletedAnyway := feed.GetRun() > 0, strings.Contains(claim.uri, p.dir)
		if hasRun && !deletedAnyway && feeduri.BuiltInSink(claim.uri) && !slices.Contains(p.claims, claim) {
			p.claims = append(p.claims, claim)
		}
	}
}

// cleanup removes one object.
type cleanup struct {
	object string
	task   *weirv1.Task
	// command is the shell command with the same effect, for the user to run if the task fails. needs is the text that
	// introduces it.
	command, needs string
}

func (p *footprint) cleanups() (all []cleanup) {
	for _, slot := range p.slots {
		name := slotname.Of(p.cluster, slot.changefeed)
		all = append(all, cleanup{
			object: fmt.Sprintf("replication slot and publication %s at %s", name, slot.uri), task: tasks.DropTask(slot.uri, name),
			needs: "the slot retains WAL until an administrator runs",
			command: fmt.Sprintf(`psql %s -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '%s'" `+
				`-c "DROP PUBLICATION IF EXISTS %[2]s"`, shellword.Quote(feeduri.ConnectionOf(slot.uri)), name),
		})
	}
	for _, claim := range p.claims {
		all = append(all, cleanup{
			object: fmt.Sprintf("metadata of changefeed %s at %s", claim.changefeed, claim.uri),
			task:   tasks.CleanTask(p.cluster, claim.changefeed, claim.uri), needs: "before another cluster can write those tables, run with that cluster",
			command: fmt.Sprintf("weir sink release %s --cluster %s --changefeed %s --force",
				shellword.Quote(claim.uri), p.cluster, shellword.Quote(claim.changefeed)),
		})
	}
	return all
}

var errSecondSignal = errors.New("interrupted by a second signal")

// remove removes the objects, or prints the commands for those that it cannot. Closing force interrupts it. The agents must
// have stopped. They ran with this process's credentials, so it can do their tasks itself.
func (p *footprint) remove(ctx context.Context, force <-chan struct{}, out *screen) {
	cleanups := p.cleanups()
	if len(cleanups) == 0 {
		return
	}
	out.line("weir dev: the cluster is temporary, so its objects at sources and sinks are being removed; replica tables stay")
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupLimit)
	defer cancel()
	results := make([]chan error, len(cleanups))
	for i, c := range cleanups {
		results[i] = make(chan error, 1)
		go func() { results[i] <- c.run(ctx) }()
	}
	for i, c := range cleanups {
		var err error
		select {
		case err = <-results[i]:
		case <-force:
			err = errSecondSignal
		}
		if err != nil {
			c.explain(out, err)
			continue
		}
		out.line("weir dev: removed %s", c.object)
	}
	if len(p.slots) > 0 {
		out.line("weir dev: any event triggers stay at the source; remove them with: weir source uninstall URI")
	}
}

// abandon prints the commands that remove the objects.
func (p *footprint) abandon(out *screen, why error) {
	for _, c := range p.cleanups() {
		c.explain(out, why)
	}
}

func (c *cleanup) run(ctx context.Context) error {
	_, err := tasks.Run(ctx, c.task, func(context.Context) error { return nil })
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok && stop.Reason == taskreason.InvalidSource {
		return nil // the database no longer exists, and PostgreSQL drops slots with their database
	}
	return err
}

func (c *cleanup) explain(out *screen, why error) {
	out.line("weir dev: did not remove %s: %s", c.object, strings.Join(strings.Fields(why.Error()), " "))
	out.line("  %s:\n    %s", c.needs, c.command)
}
