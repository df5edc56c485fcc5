package programrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// workers runs the program's processes, as a container platform would.
type workers struct {
	run *run

	mu       sync.Mutex
	features map[*cluster.Process][]string
	// taken has the workers that an operation is using. Others are restarted when they exit.
	taken map[*cluster.Process]bool
}

func startWorkers(ctx context.Context, r *run) (*workers, error) {
	w := &workers{run: r, features: map[*cluster.Process][]string{}, taken: map[*cluster.Process]bool{}}
	features := r.program.Features()
	if r.program.Has("resize") {
		features = append(features, "resizable")
	}
	if r.program.Has("watermark") {
		features = append(features, "watermark-by-"+r.sources()[0])
	}
	// The group is paused meanwhile, or else the first worker would get all shards.
	_, err := r.observer.PauseGroup(ctx, group)
	for _, p := range r.cluster.Agents {
		err = errors.Join(err, w.install(p, features), p.Start())
	}
	for _, p := range r.cluster.Agents {
		if err == nil {
			err = w.awaitRegistration(ctx, p, 0)
		}
	}
	if err == nil {
		_, err = r.observer.ResumeGroup(ctx, group)
	}
	return w, err
}

func inPython(features []string) bool {
	return slices.Contains(features, "python") || slices.Contains(features, "asyncio")
}

func (w *workers) isPython(p *cluster.Process) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return inPython(w.features[p])
}

// install writes the script that the worker's next start runs.
func (w *workers) install(p *cluster.Process, features []string) error {
	command := w.run.GoWorker
	if inPython(features) {
		command = w.run.PythonWorker
	}
	script := []string{"exec"}
	for _, argument := range slices.Concat(command, []string{p.Name, w.run.store.relay.dir}, features) {
		script = append(script, "'"+strings.ReplaceAll(argument, "'", `'\''`)+"'")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.features[p] = features
	return replaceFile(w.run.path(p.Name+".sh"), []byte(strings.Join(script, " ")+"\n"))
}

func (w *workers) awaitRegistration(ctx context.Context, p *cluster.Process, after uint64) error {
	return sleep.Until(ctx, time.Minute, func() error {
		node, err := w.run.observer.Node(ctx, w.run.cluster.Node(p.Name), nil)
		if err == nil && (node.GetIncarnation() <= after || node.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE) {
			return fmt.Errorf("%s has not registered", p.Name)
		}
		return err
	})
}

func (w *workers) supervise(ctx context.Context) {
	sleep.Repeat(ctx, 500*time.Millisecond, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, p := range w.run.cluster.Agents {
			if !w.taken[p] && !p.Running() {
				w.run.log.Printf("%s has exited, and is restarted: %v", p.Name, p.Start())
			}
		}
	})
}

// take waits until it can reserve one of the candidates, and still leave another worker alone. It returns nil when ctx is done.
func (w *workers) take(ctx context.Context, candidates ...*cluster.Process) *cluster.Process {
	for ; ctx.Err() == nil; sleep.For(ctx, 100*time.Millisecond) {
		w.mu.Lock()
		i := slices.IndexFunc(candidates, func(p *cluster.Process) bool { return !w.taken[p] && p.Running() })
		if i >= 0 && len(w.taken) < len(w.run.cluster.Agents)-1 {
			w.taken[candidates[i]] = true
			w.mu.Unlock()
			return candidates[i]
		}
		w.mu.Unlock()
	}
	return nil
}

func (w *workers) release(p *cluster.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.taken, p)
}

// takeVictim prefers the workers at which a fault does most harm: one in the middle of an action, and the one that a deploy changes first.
func (w *workers) takeVictim(ctx context.Context) *cluster.Process {
	all := slices.Clone(w.run.cluster.Agents)
	if !w.run.program.Has("action", "checkpoints") {
		return w.take(ctx, all...)
	}
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end) && ctx.Err() == nil; sleep.For(ctx, 50*time.Millisecond) {
		g, _ := w.run.observer.Group(ctx, group, nil)
		actor := slices.IndexFunc(all, func(p *cluster.Process) bool {
			return w.run.cluster.Node(p.Name) == g.GetBarrier().GetActor().GetNode()
		})
		if actor >= 0 {
			all[0], all[actor] = all[actor], all[0]
			sleep.For(ctx, upTo(200*time.Millisecond))
			break
		}
	}
	return w.take(ctx, all...)
}

// deploy changes one worker at the start of the operation, calls begun, and changes the others at its end.
func (w *workers) deploy(change func(features []string) []string, begun func()) operation {
	return func(ctx, lasting context.Context) error {
		for i, p := range w.run.cluster.Agents {
			if err := w.replace(ctx, p, change); err != nil {
				return err
			}
			if i == 0 {
				begun()
				<-lasting.Done()
			}
			sleep.For(ctx, 2*time.Second) // a platform waits until the new process has been ready for a while
		}
		return nil
	}
}

func (w *workers) replace(ctx context.Context, p *cluster.Process, change func([]string) []string) error {
	if w.take(ctx, p) == nil {
		return ctx.Err()
	}
	defer w.release(p)
	var old *weirv1.Node
	err := sleep.Until(ctx, time.Minute, func() (err error) {
		old, err = w.run.observer.Node(ctx, w.run.cluster.Node(p.Name), nil)
		return err
	})
	w.mu.Lock()
	features := change(slices.Clone(w.features[p]))
	w.mu.Unlock()
	p.Stop(15 * time.Second)
	w.run.log.Printf("%s starts with %v", p.Name, features)
	if err := errors.Join(err, w.install(p, features), p.Start()); err != nil {
		return err
	}
	return w.awaitRegistration(ctx, p, old.GetIncarnation())
}

func adding(feature string) func([]string) []string {
	return func(features []string) []string { return append(features, feature) }
}

func otherLanguage(features []string) []string {
	inGo := slices.DeleteFunc(slices.Clone(features), func(f string) bool { return f == "python" || f == "asyncio" })
	if len(inGo) < len(features) {
		return inGo
	}
	return append(features, "python")
}
