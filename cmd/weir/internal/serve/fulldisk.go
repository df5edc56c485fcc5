package serve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/weir-project/weir/internal/base/diskspace"
	"github.com/weir-project/weir/raftnode"
)

const (
	startRetry = 500 * time.Millisecond
	// startWarnEvery is the number of attempts between two log messages.
	startWarnEvery = int(time.Minute / startRetry)
)

// ServerWaitingForSpace is [Server], except that a start on a full disk releases the reserve file and, if that is not enough,
// waits for space. The ports stay closed between attempts, so that callers move on to another server at once.
func ServerWaitingForSpace(ctx context.Context, cfg ServerConfig) error {
	log := cfg.Log.Logger("server")
	for waits := 0; ; {
		err := checkRoomToCreate(cfg.DataDir)
		if err == nil {
			err = Server(ctx, cfg)
		}
		if _, fatal := errors.AsType[*raftnode.FaultError](err); fatal || !diskspace.IsExhausted(err) {
			return err
		}
		if diskspace.Release(cfg.DataDir) {
			log.Warn("the disk is full: released the reserve file", "dir", cfg.DataDir)
			continue
		}
		if waits%startWarnEvery == 0 {
			log.Error("the disk is full: this server starts as soon as space is freed", "dir", cfg.DataDir)
			notify(log, "STATUS=waiting for disk space")
		}
		waits++
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(startRetry):
		}
	}
}

// checkRoomToCreate keeps a new server from leaving a half-written database, which the next start would reject as damaged.
func checkRoomToCreate(dir string) error {
	u, _ := diskspace.Measure(dir) // Server reports an unusable directory
	if u.Total == 0 || u.Free >= diskspace.Minimum {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); errors.Is(err, os.ErrNotExist) {
		return syscall.ENOSPC
	}
	return nil
}
