package serve

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// supervisedEnv holds the supervisor's pid. The child writes keepalives to descriptor keepaliveFD.
const (
	supervisedEnv = "WEIR_SUPERVISOR"
	keepaliveFD   = 3
)

// KeepalivePipe returns the pipe to the supervisor, or nil if the agent is not supervised.
func KeepalivePipe(getenv func(string) string) io.Writer {
	if getenv(supervisedEnv) != strconv.Itoa(os.Getppid()) {
		return nil
	}
	syscall.CloseOnExec(keepaliveFD)
	return os.NewFile(keepaliveFD, "keepalive pipe")
}

// sendKeepalives writes the node's incarnation every period until ctx is canceled. A write error means that the supervisor
// has exited. The node then shuts down gracefully, because nothing would kill it if it stalled.
func sendKeepalives(ctx context.Context, w io.Writer, node *dispatcher.Node, period time.Duration, log hclog.Logger, stop func()) {
	ticks := time.NewTicker(period)
	defer ticks.Stop()
	for {
		if _, err := fmt.Fprintln(w, uint64(node.Incarnation())); err != nil {
			log.Error("the supervisor exited: graceful shutdown", "error", err)
			stop()
			return
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}

// readKeepalives forwards a child's keepalives until EOF.
func readKeepalives(r io.Reader, keepalives chan<- fsm.Incarnation) {
	defer close(keepalives)
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if inc, err := strconv.ParseUint(lines.Text(), 10, 64); err == nil {
			keepalives <- fsm.Incarnation(inc)
		}
	}
}
