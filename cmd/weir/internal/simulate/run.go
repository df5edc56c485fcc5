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
)

// played is what a run says of itself; see the test's type of the same name.
type played struct {
	Age                          time.Duration
	Print                        uint64
	Did                          map[string]int
	Calm, Drained                time.Duration
	Looks, Verdicts              int
	Accepted, Refused, Handovers int
	Smallest                     time.Duration
	Written, Known               int
}

var said = regexp.MustCompile(`played: (\{.*\})`)

// playSeed plays one seed in a process of its own. Path, arguments and environment have the same length for every seed, since
// they take part in where things lie in memory.
func playSeed(ctx context.Context, s settings, seed uint64) (played, string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	script := fmt.Sprintf(`ulimit -v %d; exec env -i "$@"`, s.memory<<10)
	cmd := exec.CommandContext(ctx, "sh", "-c", script, "sh", //nolint:gosec // numbers, and a binary that was made here
		"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1,memprofilerate=0", fmt.Sprintf("%s=%020d", seedVariable, seed),
		"./"+filepath.Base(s.binary), "-test.run=^TestOneSchedule$", "-test.v", "-test.timeout=0",
		"-bubble.one", fmt.Sprintf("-bubble.seed=%#016x", seed), fmt.Sprintf("-bubble.time=%v", s.length))
	cmd.Dir = filepath.Dir(s.binary)
	out, err := cmd.CombinedOutput()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return played{}, string(out), fmt.Errorf("it has not ended after %v", s.limit)
	}
	m := said.FindSubmatch(out)
	if err != nil || m == nil {
		return played{}, string(out), errors.Join(errors.New("the run failed"), err)
	}
	var p played
	if err := json.Unmarshal(m[1], &p); err != nil {
		return p, string(out), fmt.Errorf("read what the run said: %w", err)
	}
	return p, "", nil
}

// again is the line that repeats a seed.
func again(s settings, seed uint64) string {
	return "make sim-clusters ARGS='-first " + strconv.FormatUint(seed, 10) + " -seeds 1 -time " + s.length.String() + "'"
}
