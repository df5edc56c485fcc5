package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
)

// runResult is the summary that a run prints. It mirrors the types runResult and worldResult of package bubble.
type runResult struct {
	Age                           time.Duration
	Fingerprint                   uint64
	Actions                       map[string]int
	Recovery, Drained             time.Duration
	States, Verdicts              int
	Accepted, Rejected, Handovers int
	Smallest                      time.Duration
	Written, Known                int

	Measures   availability.Measures
	Reports    int
	Callers    availability.CallCounts
	Contained  []time.Duration
	Violations []availability.Kind

	Coincidence bool
}

var resultLine = regexp.MustCompile(`result: (\{.*\})`)

// runSeed runs one seed in its own process. Path, arguments and environment have the same length for every seed, because
// they affect the memory layout.
func runSeed(ctx context.Context, s settings, seed uint64) (runResult, string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	test := "TestRandomSchedules"
	if s.worlds {
		test = "TestRandomWorlds"
	}
	if s.services {
		test = "TestRandomServices"
	}
	script := fmt.Sprintf(`ulimit -v %d; exec env -i "$@"`, s.memory<<10)
	cmd := exec.CommandContext(ctx, "sh", "-c", script, "sh", //nolint:gosec // numbers, and a binary that was made here
		"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1,memprofilerate=0", fmt.Sprintf("%s=%020d", seedVariable, seed),
		"./"+filepath.Base(s.binary), "-test.run=^"+test+"$", "-test.v", "-test.timeout=0",
		"-runs=1", fmt.Sprintf("-seed=%#016x", seed), fmt.Sprintf("-bubble.time=%v", s.length), fmt.Sprintf("-bubble.timeline=%d", boolDigit(s.timeline)))
	cmd.Dir = filepath.Dir(s.binary)
	out, err := cmd.CombinedOutput()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return runResult{}, string(out), fmt.Errorf("timed out after %v", s.limit)
	}
	p, err := resultOf(out, err)
	return p, string(out), err
}

// resultOf decodes the output of a run.
func resultOf(out []byte, exit error) (p runResult, err error) {
	m := resultLine.FindSubmatch(out)
	if m == nil {
		return p, errors.Join(errors.New("the run failed"), exit)
	}
	if err := json.Unmarshal(m[1], &p); err != nil {
		return p, fmt.Errorf("decode the run's result: %w", err)
	}
	if len(p.Violations) > 0 {
		return p, fmt.Errorf("the world has the violations %q", p.Violations)
	}
	if exit != nil {
		return p, fmt.Errorf("the run failed: %w", exit)
	}
	return p, nil
}

// boolDigit spells both values of a flag with the same length.
func boolDigit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// replayCommand returns the command that reruns a seed.
func replayCommand(s settings, seed uint64) string {
	if s.services {
		return "make sim ONLY=services ARGS='-first " + strconv.FormatUint(seed, 10) + " -seeds 1 -timeline'"
	}
	if s.worlds {
		return "make sim ONLY=worlds ARGS='-first " + strconv.FormatUint(seed, 10) + " -seeds 1 -timeline'"
	}
	return "make sim ONLY=clusters ARGS='-first " + strconv.FormatUint(seed, 10) + " -seeds 1 -time " + s.length.String() + "'"
}
