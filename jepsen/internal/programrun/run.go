// Package programrun runs the programs of package program on a real cluster, and has the checkers judge them.
//
// A run has three servers, three workers and a database, in namespaces of its own. The harness produces each tenant's events, and is the
// group's client. Twice a second it records what waits in the store, and what health says. It knows what each fault excuses, and never
// takes an excuse from Weir's reports.
package programrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/program"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const (
	group = "jobs"
	// shortestRun has room for a wait to become overdue, and for a midnight.
	shortestRun = 22 * time.Second
	resultFile  = "result.json"
)

// Job is one run of a program.
type Job struct {
	Program string `json:"program"`
	// Dir receives the logs and the evidence.
	Dir    string `json:"dir"`
	Binary string `json:"binary"`
	// GoWorker and PythonWorker are command lines.
	GoWorker     []string `json:"go_worker"`
	PythonWorker []string `json:"python_worker"`
}

// Result is the verdict on a run.
type Result struct {
	Findings []checker.Finding `json:"findings"`
	// Rows and Barriers count what was committed and completed.
	Rows     int `json:"rows"`
	Barriers int `json:"barriers"`
}

// run is the state of one run.
type run struct {
	Job
	program program.Program
	log     *log.Logger
	closers []func() error

	net     *hosts.Net
	cluster *cluster.Cluster
	// observer is never disturbed, whereas client can lose responses.
	observer, client *client.Client
	store            *store
	workers          *workers
	serverFault      sync.Mutex

	world
}

// Perform runs the job in a file, and writes the result beside it. The process must be isolated.
func Perform(ctx context.Context, jobFile string, out io.Writer) (err error) {
	if !hosts.Isolated() {
		return errors.New("a program needs network namespaces; run it as root, with iproute2 and /dev/net/tun")
	}
	r := &run{log: log.New(out, "", log.Ltime|log.Lmicroseconds)}
	if err := jsonfile.Read(jobFile, &r.Job); err != nil {
		return err
	}
	if r.program, err = program.Parse(r.Program); err != nil {
		return err
	}
	defer func() {
		for _, release := range slices.Backward(r.closers) {
			err = errors.Join(err, release())
		}
	}()
	if err := r.setUp(ctx); err != nil {
		return err
	}
	result, err := r.judge(ctx)
	if err != nil {
		return err
	}
	return jsonfile.Write(r.path(resultFile), result)
}

func (r *run) path(name string) string { return filepath.Join(r.Dir, name) }

func (r *run) onClose(release func() error) { r.closers = append(r.closers, release) }

// judge ends the run at the first finding about time, because a group that hangs would only cost further timeouts.
func (r *run) judge(ctx context.Context) (*Result, error) {
	live, stop := context.WithCancel(ctx)
	defer stop()
	var background, operations sync.WaitGroup
	var findings []checker.Finding
	background.Go(func() {
		findings = r.watch(live)
		stop()
	})
	for _, task := range []func(context.Context){r.produce, r.workers.supervise, r.requestBarriers, r.requestCheckpoints, r.followStream} {
		background.Go(func() { task(live) })
	}
	errs := make([]error, len(r.program))
	for i, w := range r.program {
		if w.IsOperation() {
			operations.Go(func() { errs[i] = r.operate(live, w) })
		}
	}
	sleep.For(live, shortestRun)
	operations.Wait()
	unsettled := r.settle(live)
	complete := live.Err() == nil
	stop()
	background.Wait()
	if err := errors.Join(append(errs, ctx.Err())...); err != nil {
		return nil, err
	}
	for _, p := range r.cluster.Agents {
		_, _ = p.Kill() // so that the store stands still; a worker may already be down
	}
	records, err := r.records(ctx, complete)
	if err != nil {
		return nil, err
	}
	result := &Result{Findings: slices.Concat(checker.Once(records), findings, unsettled), Rows: len(records.Handled)}
	result.Barriers = len(slices.DeleteFunc(slices.Clone(records.Endings), func(e checker.Ending) bool { return !e.Completed }))
	result.Barriers += int(r.checkpoints)
	if err := r.checkCoverage(result); err != nil {
		return nil, err
	}
	return result, errors.Join(jsonfile.Write(r.path("records.json"), records), jsonfile.WriteLines(r.path("samples.jsonl"), r.samples))
}

// checkCoverage keeps a run that has checked nothing from passing.
func (r *run) checkCoverage(result *Result) error {
	lacksBarriers := r.program.Has("requests", "stream", "checkpoints") && result.Barriers == 0
	if len(result.Findings) == 0 && (result.Rows == 0 || lacksBarriers) {
		return fmt.Errorf("the run has checked too little: %d rows and %d barriers", result.Rows, result.Barriers)
	}
	return nil
}

// settle waits until nothing is behind and health is ok, and then until the last events are handled.
func (r *run) settle(ctx context.Context) []checker.Finding {
	r.log.Print("all operations have ended")
	recovered := func() error {
		if s := r.latest(); s.Health != "ok" || !s.IsCalm() {
			return fmt.Errorf("health is %q %v, and this waits: %v", s.Health, s.Reasons, s.Waits)
		}
		return nil
	}
	sleep.For(ctx, 2*sampleInterval)
	if err := sleep.Until(ctx, checker.AlarmAfterTrouble+10*time.Second, recovered); err != nil && ctx.Err() == nil {
		return []checker.Finding{{Rule: checker.RuleTruth, Subject: "no recovery", Detail: err.Error()}}
	}
	r.endProduction()
	ended := r.now()
	_ = sleep.Until(ctx, 20*time.Second, func() error { // the rule Once reports what is left
		s := r.latest()
		if s.At < ended || slices.ContainsFunc(s.Waits, func(w checker.Wait) bool { return w.Kind == checker.WaitOfEvent }) {
			return errors.New("events wait")
		}
		return nil
	})
	return nil
}

// upTo returns a random duration. Which process wins a race is not reproducible anyway, so no seed controls it.
func upTo(limit time.Duration) time.Duration { return rand.N(limit) }

// replaceFile never lets a reader see a part of the content.
func replaceFile(path string, content []byte) error {
	return errors.Join(os.WriteFile(path+".new", content, 0o600), os.Rename(path+".new", path))
}
