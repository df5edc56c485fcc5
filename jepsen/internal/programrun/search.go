package programrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/program"
	"github.com/weir-project/weir/jepsen/internal/python"
)

// PerformCommand is the hidden command of the harness that calls [Perform].
const PerformCommand = "perform-program"

// ErrFailed reports that a program has broken a rule.
var ErrFailed = errors.New("a program has broken a rule")

// Search runs the programs of consecutive seeds, each in a process of its own.
type Search struct {
	// Programs replaces the seeds, if it is set.
	Programs []string
	Seed     uint64
	// Seeds limits the number of programs, and Time the sum of the times of their runs.
	Seeds    int
	Time     time.Duration
	Parallel int
	// All includes the combinations that are known to fail.
	All, Shrink, Keep bool
	Binary, Dir       string
	Out               io.Writer

	template Job
	runs     atomic.Int64
	machine  sync.RWMutex
	mu       sync.Mutex
	spent    time.Duration
	passed   int
	failures []failure
}

type failure struct {
	name    string
	program program.Program
	finding checker.Finding
}

// Run returns [ErrFailed] if any program has a finding.
func (s *Search) Run(ctx context.Context) error {
	var given []program.Program
	for _, text := range s.Programs {
		p, err := program.Parse(text)
		if err != nil {
			return err
		}
		given, s.Seeds = append(given, p), len(s.Programs)
	}
	if err := s.build(ctx); err != nil {
		return err
	}
	excluded := program.KnownFailures()
	if s.All {
		excluded = nil
	}
	err := s.sideBySide(s.Seeds, func(i int) (more bool, err error) {
		if given != nil {
			return true, s.try(ctx, fmt.Sprintf("program-%d", i+1), given[i])
		}
		seed := s.Seed + uint64(i)
		err = s.try(ctx, fmt.Sprintf("seed-%d", seed), program.Generate(seed, excluded))
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.spent < s.Time, err
	})
	s.printf("%d programs have passed and %d have failed, in %v of runs", s.passed, len(s.failures), s.spent.Round(time.Second))
	if err == nil && s.Shrink {
		s.shrinkFailures(ctx)
	}
	if err == nil && len(s.failures) > 0 {
		return ErrFailed
	}
	if err == nil && !s.Keep {
		return os.RemoveAll(s.Dir)
	}
	return err
}

func (s *Search) printf(format string, args ...any) { _, _ = fmt.Fprintf(s.Out, format+"\n", args...) }

func (s *Search) build(ctx context.Context) (err error) {
	const source = "jepsen/internal/programworker"
	if err := os.MkdirAll(s.Dir, 0o750); err != nil {
		return err
	}
	if s.Dir, err = os.MkdirTemp(s.Dir, time.Now().Format("20060102-150405-shard-faults-")); err != nil {
		return err
	}
	s.printf("shard-faults: directory %s; building the programs", s.Dir)
	if s.template.PythonWorker, err = python.Command(ctx, source+"/program.py", "psycopg", "pymysql", "greenlet"); err != nil {
		return err
	}
	if s.template.Binary = s.Binary; s.Binary == "" {
		if s.template.Binary, err = process.Build(ctx, s.Dir); err != nil {
			return err
		}
	}
	s.template.GoWorker = []string{filepath.Join(s.Dir, "programworker")}
	build := exec.CommandContext(ctx, "go", "build", "-o", s.template.GoWorker[0], "github.com/weir-project/weir/"+source)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the worker: %w\n%s", err, out)
	}
	return nil
}

// sideBySide calls do for the numbers below count. Each lane ends when a call of its own fails, or wants no more.
func (s *Search) sideBySide(count int, do func(i int) (more bool, err error)) error {
	var lanes sync.WaitGroup
	var next atomic.Int64
	errs := make([]error, s.Parallel)
	for lane := range s.Parallel {
		lanes.Go(func() {
			for more := true; more && errs[lane] == nil; {
				i := int(next.Add(1) - 1)
				if more = i < count; more {
					more, errs[lane] = do(i)
				}
			}
		})
	}
	lanes.Wait()
	return errors.Join(errs...)
}

// reserve lets a program with many shards in Python run alone. It needs more than a processor, and would otherwise measure the machine.
func (s *Search) reserve(p program.Program) (release func()) {
	if p.Has("many", "sign-ups", "resize") && p.Has("python", "asyncio", "deploy-language") {
		s.machine.Lock()
		return s.machine.Unlock
	}
	s.machine.RLock()
	return s.machine.RUnlock
}

// try runs a program, and reports on it.
func (s *Search) try(ctx context.Context, name string, p program.Program) error {
	defer s.reserve(p)()
	began := time.Now()
	result, dir, err := s.perform(ctx, name, p)
	if err != nil {
		return fmt.Errorf("%s (%s): %w", name, p, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spent += time.Since(began)
	if len(result.Findings) == 0 {
		s.passed++
		s.printf("ok     %s, with %d rows and %d barriers in %.0f s: %s", name, result.Rows, result.Barriers, time.Since(began).Seconds(), p)
		if s.Keep {
			return nil
		}
		return os.RemoveAll(dir)
	}
	s.failures = append(s.failures, failure{name, p, result.Findings[0]})
	s.printf("FAILED %s: %s", name, p)
	for _, f := range result.Findings {
		s.printf("       %.400s", f)
	}
	s.printf("       the logs are in %s", dir)
	return nil
}

func (s *Search) perform(ctx context.Context, name string, p program.Program) (result Result, dir string, err error) {
	job := s.template
	job.Program, job.Dir = p.String(), filepath.Join(s.Dir, name)
	self, err := os.Executable()
	jobFile := filepath.Join(job.Dir, "job.json")
	if err := errors.Join(err, os.Mkdir(job.Dir, 0o750), jsonfile.Write(jobFile, job)); err != nil {
		return result, "", err
	}
	out, runErr := exec.CommandContext(ctx, self, PerformCommand, jobFile).CombinedOutput()
	if err := os.WriteFile(filepath.Join(job.Dir, "run.log"), out, 0o600); err != nil {
		return result, "", err
	}
	if runErr != nil {
		return result, "", fmt.Errorf("%w; its log in %s ends with:\n%s", runErr, job.Dir, out[max(0, len(out)-1500):])
	}
	return result, job.Dir, jsonfile.Read(filepath.Join(job.Dir, resultFile), &result)
}

// shrinkFailures skips a program that contains what an earlier one with the same finding has shrunk to.
func (s *Search) shrinkFailures(ctx context.Context) {
	var shrunk []failure
	for _, f := range s.failures {
		if slices.ContainsFunc(shrunk, f.repeats) || ctx.Err() != nil {
			continue
		}
		s.printf("shrinking %s, which takes about %d runs", f.name, len(f.program)+1)
		f.program = program.Shrink(f.program, func(trials []program.Program) []bool { return s.reproduce(ctx, f, trials) })
		shrunk = append(shrunk, f)
		s.printf("%s breaks the rule %s (%s) with:\n    %s\n    make jepsen ARGS='shard-faults --program=%s'",
			f.name, f.finding.Rule, f.finding.Subject, f.program, strings.ReplaceAll(f.program.String(), " ", ","))
	}
}

func (f *failure) isLike(other checker.Finding) bool {
	return f.finding.Rule == other.Rule && f.finding.Subject == other.Subject
}

func (f *failure) repeats(earlier failure) bool {
	return f.isLike(earlier.finding) && !slices.ContainsFunc(earlier.program, func(w program.Word) bool { return !f.program.Has(w.Name) })
}

// reproduce counts a run that could not be performed as one that has not shown the failure.
func (s *Search) reproduce(ctx context.Context, f failure, trials []program.Program) []bool {
	failed := make([]bool, len(trials))
	_ = s.sideBySide(len(trials), func(i int) (bool, error) {
		defer s.reserve(trials[i])()
		result, dir, err := s.perform(ctx, fmt.Sprintf("%s-trial-%d", f.name, s.runs.Add(1)), trials[i])
		if failed[i] = slices.ContainsFunc(result.Findings, f.isLike); err == nil && !failed[i] {
			err = os.RemoveAll(dir)
		}
		s.printf("  fails: %-5v %s", failed[i], trials[i])
		if err != nil {
			s.printf("  %v", err)
		}
		return true, nil
	})
	return failed
}
