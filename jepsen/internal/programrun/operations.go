package programrun

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/program"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// operation performs a word of the program until lasting is done, and then undoes it. ctx ends with the run.
type operation func(ctx, lasting context.Context) error

// routine returns the operations of an ordinary day, which excuse neither a wait nor an alarm.
func (r *run) routine() map[string]operation {
	return map[string]operation{
		"sign-ups": r.signUps, "returns": r.returns, "drain": r.drain, "moves": r.moves, "resize": r.resize, "burst": r.burst,
		"deploy-action":   r.workers.deploy(adding("action"), func() { r.locked(func() { r.actionSince = r.now() }) }),
		"deploy-language": r.workers.deploy(otherLanguage, func() {}),
		"deploy-interval": r.workers.deploy(adding("longer-periods"), func() {}),
	}
}

func (r *run) operate(ctx context.Context, w program.Word) error {
	if sleep.For(ctx, w.At); ctx.Err() != nil {
		return nil // a finding has ended the run
	}
	do := r.routine()[w.Name]
	if do == nil {
		do = r.faults(w.Lasts)[w.Name]
		defer r.open(&r.troubles)(0)
	}
	r.log.Printf("%s begins", w)
	defer r.log.Printf("%s has ended", w)
	lasting, cancel := context.WithTimeout(ctx, w.Lasts)
	defer cancel()
	if err := do(ctx, lasting); err != nil && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", w, err)
	}
	return nil
}

// insist repeats a call that faults may interrupt, as the manual tells its callers to.
func insist[T any](ctx context.Context, call func() (T, error)) error {
	return sleep.Until(ctx, time.Minute, func() error {
		_, err := call()
		return err
	})
}

// setTenant changes the list of tenants, and then declares it, like a request of an application whose database is slow at times.
func (r *run) setTenant(ctx context.Context, key int, present bool) {
	t := &tenant{troubles: map[string]bool{}}
	r.locked(func() {
		if r.tenants[key] != nil {
			t = r.tenants[key]
		}
		r.tenants[key], t.present, t.declared = t, present, forever
	})
	list := func(ctx context.Context) (names []string, _ error) {
		r.locked(func() {
			for _, key := range slices.Sorted(maps.Keys(r.tenants)) {
				if r.tenants[key].present {
					names = append(names, strconv.Itoa(key))
				}
			}
		})
		sleep.For(ctx, upTo(600*time.Millisecond)*time.Duration(rand.IntN(2)))
		return names, nil
	}
	if insist(ctx, func() (any, error) { return r.client.SyncShards(ctx, group, list, client.DropUnlisted()) }) == nil && present {
		r.locked(func() { t.declared = r.now() })
	}
}

func (r *run) signUps(ctx, lasting context.Context) error {
	var visits sync.WaitGroup
	key := 100
	sleep.Repeat(lasting, 200*time.Millisecond, func() {
		own := key
		key++
		visits.Go(func() {
			r.setTenant(ctx, own, true)
			sleep.For(ctx, 2*time.Second)
			r.setTenant(ctx, own, false)
		})
	})
	visits.Wait()
	return nil
}

// returns lets the two calls for a tenant race.
func (r *run) returns(ctx, lasting context.Context) error {
	sleep.Repeat(lasting, time.Second, func() {
		var calls sync.WaitGroup
		for _, key := range []int{6, 7} {
			calls.Go(func() { r.setTenant(ctx, key, false) })
			sleep.For(ctx, 20*time.Millisecond+upTo(300*time.Millisecond))
			calls.Go(func() { r.setTenant(ctx, key, true) })
		}
		calls.Wait()
		r.locked(func() { // until now, a slow call could still have dropped the shard for a moment
			r.tenants[6].declared, r.tenants[7].declared = r.now(), r.now()
		})
	})
	return nil
}

func (r *run) drain(ctx, lasting context.Context) error {
	p := r.workers.take(lasting, r.cluster.Agents[2], r.cluster.Agents[1])
	if p == nil {
		return nil
	}
	defer r.workers.release(p)
	if err := insist(ctx, func() (any, error) { return r.client.StartDrain(ctx, r.cluster.Node(p.Name)) }); err != nil {
		return err
	}
	<-lasting.Done()
	return insist(ctx, func() (any, error) { return r.client.ClearDrain(ctx, r.cluster.Node(p.Name)) })
}

func (r *run) moves(_, lasting context.Context) error {
	sleep.Repeat(lasting, time.Second, func() {
		shard, to := strconv.Itoa(rand.IntN(r.size())), r.cluster.Agents[rand.IntN(len(r.cluster.Agents))].Name
		_, err := r.client.MoveShard(lasting, group, shard, to)
		r.log.Printf("move shard %s to %s: %v", shard, to, err) // it may be there already
	})
	return nil
}

// resize uses multiples of 4, so that no shard has the keys of both a troubled and a healthy tenant.
func (r *run) resize(_, lasting context.Context) error {
	sleep.Repeat(lasting, 4*time.Second, func() {
		count := []uint32{4, 8, 12, 24}[rand.IntN(4)]
		_, err := r.client.ResizeGroup(lasting, &weirv1.ResizeGroupRequest{Name: group, Count: count})
		r.log.Printf("resize to %d: %v", count, err)
	})
	return nil
}
