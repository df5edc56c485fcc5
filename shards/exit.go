package shards

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/exitproof"
)

// NoLockDir is the value of Config.LockDir that switches the proof of exit off.
const NoLockDir = "off"

// exitProof lets the other workers of a machine report this one's exit, and reports theirs.
type exitProof struct {
	config Config
	bootID string
	member *exitproof.Member // nil without a lock directory
}

// lockDirs returns the lock directories. The default has two, because no single one outlasts every kind of restart. systemd's
// PrivateTmp and Kubernetes discard the temporary directory, and keep /dev/shm. Docker does the opposite.
func (c Config) lockDirs(getenv func(string) string) []string {
	dir := c.LockDir
	if c.Dial != nil || c.Clock != nil { // several simulated processes, or servers whose addresses say nothing
		dir = cmp.Or(dir, NoLockDir)
	}
	dir = cmp.Or(dir, getenv("WEIR_LOCK_DIR"))
	switch strings.ToLower(dir) {
	case NoLockDir:
		return nil
	case "":
		return slices.Compact([]string{"/dev/shm", os.TempDir()})
	default:
		return []string{dir}
	}
}

func newExitProof(config Config, api *connection) *exitProof {
	p := &exitProof{config: config, bootID: exitproof.NewBootID()}
	dirs := config.lockDirs(os.Getenv)
	if len(dirs) == 0 {
		return p
	}
	var err error
	p.member, err = config.Process.exits.Join(exitproof.Config{
		Dirs: dirs, Scope: config.Group + " " + strings.Join(slices.Sorted(slices.Values(api.addresses)), " "),
		CrashReports: strings.EqualFold(os.Getenv("WEIR_CRASH_REPORTS"), "on"),
		Report:       func(ctx context.Context, w exitproof.Worker) bool { return p.report(ctx, api.NodeDialer(), w) },
	})
	p.warn(err)
	return p
}

func (p *exitProof) report(ctx context.Context, dialer *client.NodeDialer, w exitproof.Worker) (decided bool) {
	err := dialer.ReportCrash(ctx, w.Node, w.Incarnation, w.BootID, w.Evidence.Shard, w.Evidence.Cause)
	if err == nil {
		p.config.Logger.Info("reported the exit of another worker; its shards can move", "node", string(w.Node))
		return true
	}
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Class != client.NotProposed && e.Class != client.Unknown
}

func (p *exitProof) record(node fsm.NodeName, inc fsm.Incarnation) {
	maxWriteMS := p.config.MaxWrite.Milliseconds()
	if p.config.MaxWrite > 0 {
		maxWriteMS++ // rounded up
	}
	p.warn(p.member.Record(exitproof.Worker{Node: node, Incarnation: inc, BootID: p.bootID, MaxWriteMS: maxWriteMS}))
}

func (p *exitProof) warn(err error) {
	if err != nil {
		p.config.Logger.Warn("if this worker crashes, its shards will wait for its lease; set WEIR_LOCK_DIR to a writable local "+
			"directory, or to off", "error", err)
	}
}
