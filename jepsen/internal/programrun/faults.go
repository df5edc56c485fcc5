package programrun

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// How long healthy shards may wait, as docs/internals/availability.md derives it.
const (
	// afterLostWorker counts from the start of the fault, however long that lasts: the lease, and the idle timeout of a transaction.
	afterLostWorker = 5 * time.Second
	// afterServers and afterStore count from its end.
	afterServers = 4 * time.Second
	afterStore   = 3 * time.Second
)

// faults returns the operations after which health may raise an alarm. A fault that has to wait for its target still lasts as long.
func (r *run) faults(lasts time.Duration) map[string]operation {
	hasLag, hasDeadline := r.program.Has("lag"), r.program.Has("deadline")
	all := map[string]operation{
		"park": r.park, "cancels": r.cancelBarriers,

		"fail": r.afflict("fail", 4, true), "slow": r.afflict("slow", 4, true), "slow-commit": r.afflict("slow-commit", 2, true),
		"hang": r.afflict("hang", 4, hasLag || hasDeadline), "hang-many": r.afflict("hang-many", 2, hasLag || hasDeadline),
		"stuck": r.afflict("stuck", 4, hasLag || (hasDeadline && !r.program.Has("poll", "deliver", "consume", "every"))),

		"kill": r.loseWorker("kill-agent", lasts), "pause": r.loseWorker("pause-agent", lasts), "isolate": r.loseWorker("isolate-agent", lasts),
		"one-way": r.loseWorker("one-way-agent", lasts), "crash-loop": r.loseWorker("restart-storm", lasts),
		"broken": r.breakWorker, "kill-workers": r.killWorkers,
		"flaky": func(_, lasting context.Context) error { return r.withFiles(lasting, "flaky") },

		"lose-responses": r.loseResponses, "kill-backends": r.outage(r.killBackends), "failover": r.outage(r.failOver),
		"crash-store": r.outage(func(ctx, _ context.Context) error { return r.store.server.Crash(context.WithoutCancel(ctx)) }),
	}
	for _, name := range []string{"kill-leader", "kill-follower", "kill-servers", "pause-leader", "isolate-leader", "halves", "rolling-restart"} {
		all[name] = r.disturbServers(name, lasts)
	}
	return all
}

// withFiles keeps the files by which workers learn of their troubles.
func (r *run) withFiles(lasting context.Context, names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, os.WriteFile(r.path(name), nil, 0o600))
	}
	<-lasting.Done()
	for _, name := range names {
		err = errors.Join(err, os.Remove(r.path(name)))
	}
	return err
}

// markTenants gives a trouble to the keys from first on, at steps of every.
func (r *run) markTenants(trouble string, first, every int, mark func(*tenant)) (keys []int, lift func()) {
	r.locked(func() {
		for key := first; key < r.keys(); key += every {
			t := r.tenants[key]
			keys, t.troubles[trouble], t.unhealthy = append(keys, key), true, true
			mark(t)
		}
	})
	return keys, func() {
		r.locked(func() {
			for _, key := range keys {
				delete(r.tenants[key].troubles, trouble)
			}
		})
	}
}

// afflict troubles every second or fourth key. Named shards are not resized, so there a single tenant stands for the latter. watched says
// whether the program gives Weir the means to notice.
func (r *run) afflict(trouble string, every int, watched bool) operation {
	if r.program.Has("named") && every > 2 {
		every = r.keys()
	}
	return func(_, lasting context.Context) error {
		keys, lift := r.markTenants(trouble, 0, every, func(t *tenant) { t.unwatched = t.unwatched || !watched })
		defer lift()
		var files []string
		for _, key := range keys {
			files = append(files, fmt.Sprintf("%s-%d", trouble, key))
		}
		return r.withFiles(lasting, files...)
	}
}

func (r *run) park(ctx, lasting context.Context) error {
	_, lift := r.markTenants("park", 1, r.size(), func(t *tenant) { t.parked = true })
	defer lift()
	request := &weirv1.ChangeShardsRequest{Group: group, Park: []string{"1"}}
	if err := insist(ctx, func() (any, error) { return weirv1.NewGroupsClient(r.observer).ChangeShards(ctx, request) }); err != nil {
		return err
	}
	<-lasting.Done()
	return insist(ctx, func() (any, error) { return r.client.ResumeGroup(ctx, group, "1") })
}

// inject performs a fault of the catalogue.
func (r *run) inject(ctx context.Context, name string, lasts time.Duration, targets ...*cluster.Process) error {
	env := &fault.Environment{Cluster: r.cluster, Net: r.net, Admin: r.observer, Leader: func(ctx context.Context) string {
		status, _ := r.observer.Status(ctx, false, nil)
		return status.GetLeader()
	}}
	kind, random := fault.Named(name), rand.New(rand.NewPCG(rand.Uint64(), 0))
	for ; targets == nil; sleep.For(ctx, 50*time.Millisecond) { // there may be no leader just now
		if targets = kind.Aim(ctx, env, r.cluster.Servers, random); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	injection, err := kind.Begin(ctx, env, targets, random)
	r.log.Printf("%s: %v", injection.Detail, err) // its target may just have exited
	sleep.For(ctx, lasts)
	return injection.Mend(ctx)
}

func (r *run) loseWorker(name string, lasts time.Duration) operation {
	return func(ctx, _ context.Context) error {
		p := r.workers.takeVictim(ctx)
		if p == nil {
			return nil
		}
		defer r.workers.release(p)
		excused := afterLostWorker
		if name == "restart-storm" || r.program.Has("deploy-action") { // it is lost again and again, or may be the only one with the action
			excused += lasts
		}
		r.open(&r.excuses)(excused)
		return r.inject(ctx, name, lasts, p)
	}
}

func (r *run) breakWorker(_, lasting context.Context) error {
	p := r.workers.take(lasting, r.cluster.Agents...)
	if p == nil {
		return nil
	}
	defer r.workers.release(p)
	defer r.open(&r.excuses)(afterLostWorker)
	return r.withFiles(lasting, "broken-"+p.Name)
}

// killWorkers leaves the restarts to the supervisor.
func (r *run) killWorkers(_, lasting context.Context) error {
	defer r.open(&r.excuses)(afterLostWorker)
	r.workers.mu.Lock()
	defer r.workers.mu.Unlock()
	for _, p := range r.cluster.Agents {
		if !r.workers.taken[p] {
			_, _ = p.Kill() // it may already be down
		}
	}
	<-lasting.Done()
	return nil
}

func (r *run) disturbServers(name string, lasts time.Duration) operation {
	return func(ctx, _ context.Context) error {
		r.serverFault.Lock()
		defer r.serverFault.Unlock()
		defer r.open(&r.excuses)(afterServers)
		return r.inject(ctx, name, lasts)
	}
}

func (r *run) loseResponses(_, lasting context.Context) error {
	r.store.relay.losesResponses.Store(true)
	defer r.store.relay.losesResponses.Store(false)
	<-lasting.Done()
	return nil
}

func (r *run) outage(do operation) operation {
	return func(ctx, lasting context.Context) error {
		defer r.open(&r.excuses)(afterStore)
		return do(ctx, lasting)
	}
}

func (r *run) killBackends(_, lasting context.Context) error {
	sleep.Repeat(lasting, time.Second, r.store.relay.endSessions)
	return nil
}

// failOver completes even if the run ends meanwhile, so that the store can be read.
func (r *run) failOver(ctx, lasting context.Context) error {
	ctx = context.WithoutCancel(ctx)
	r.locked(func() { r.lost.from = r.now() - time.Second }) // the standby may already have been behind
	if _, err := r.store.pair.Promote(ctx); err != nil {
		return err
	}
	<-lasting.Done()
	defer r.locked(func() { r.lost.to = r.now() })
	return r.store.pair.Switch(ctx, func(*sql.DB) error { return nil })
}
