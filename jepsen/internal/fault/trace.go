package fault

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// awaitTraced waits until a process is traced. An exit counts as success, since the injected error can cause it.
func awaitTraced(ctx context.Context, p *cluster.Process, pid int) error {
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end) && ctx.Err() == nil; sleep.For(ctx, 5*time.Millisecond) {
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil || p.PID() != pid {
			return nil
		}
		for line := range strings.Lines(string(raw)) {
			if target, ok := strings.CutPrefix(line, "TracerPid:"); ok && strings.TrimSpace(target) != "0" {
				return nil
			}
		}
	}
	return fmt.Errorf("strace did not attach to %s", p.Name)
}
