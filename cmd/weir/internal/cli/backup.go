package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

type backupGroup struct {
	Create backupCreate `cmd:"" help:"Write a consistent, verified backup of the cluster's state to a file."`
	Verify backupVerify `cmd:"" help:"Check a backup's checksum, state hash and invariants, and describe it."`
}

type backupCreate struct {
	Connection

	File string `arg:"" type:"path" help:"The file to write. An existing file is replaced only by a verified backup."`
}

// Run takes a backup. --timeout bounds the search for a server but not the transfer, whose duration depends on the state's size.
func (c *backupCreate) Run(x *call) error {
	if info, err := os.Stat(c.File); c.File == "-" || (err == nil && !info.Mode().IsRegular()) {
		return usage("%s is not a regular file: name the file to write", c.File)
	}
	api, err := x.connect()
	if err != nil {
		return err
	}
	dir := filepath.Dir(c.File)
	f, err := os.CreateTemp(dir, "."+filepath.Base(c.File)+".*")
	if err != nil {
		return usage("cannot write to %s: %v", dir, errors.Unwrap(err))
	}
	defer func() { _ = os.Remove(f.Name()) }() // gone after the rename
	stop := x.whileWorking("downloading the backup")
	err = errors.Join(api.Backup(x, f, x.read()), f.Sync(), f.Close())
	stop()
	if err != nil {
		return err
	}
	view, err := x.readBackup(f.Name())
	if err != nil {
		return err
	}
	if err := os.Rename(f.Name(), c.File); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return err
	}
	return x.printBackup(c.File, view)
}

// offline holds the flags of commands that need no cluster.
type offline struct {
	Output string `short:"o" enum:"table,json" default:"table" help:"Output format: table or json."`
}

type backupVerify struct {
	offline

	File string `arg:"" type:"path" help:"The backup."`
}

// Run verifies a backup.
func (c *backupVerify) Run(x *call) error {
	x.flags = &Connection{Output: c.Output}
	view, err := x.readBackup(c.File)
	if err != nil {
		return err
	}
	return x.printBackup(c.File, view)
}

func (x *call) readBackup(path string) (*fsm.View, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, usage("cannot read the backup: %v", err)
	}
	defer func() { _ = f.Close() }()
	defer x.whileWorking("verifying the backup")()
	state, err := logcodec.ReadSnapshot(f)
	if err != nil {
		return nil, &client.Error{Class: client.Fault, Reason: "BACKUP_INVALID", Err: err, Message: fmt.Sprintf(
			"%s is truncated, corrupt or not a backup (%v); decompress it if it is compressed, or use another copy", path, err)}
	}
	return state.View(), nil
}

// whileWorking reports a long step on standard error until stop is called.
func (x *call) whileWorking(step string) (stop func()) {
	began, ticker, done := time.Now(), time.NewTicker(3*time.Second), make(chan struct{})
	go func() {
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				if !x.asJSON() {
					x.note("weir: %s (%s)", step, time.Since(began).Round(time.Second))
				}
			}
		}
	}()
	return func() { done <- struct{}{} }
}

type backupRow struct {
	Source      string `json:"source"`
	Cluster     string `json:"cluster"`
	Generation  uint64 `json:"generation"`
	Term        uint64 `json:"term"`
	Index       uint64 `json:"index"`
	LogTimeMS   uint64 `json:"log_time_ms"`
	Level       uint32 `json:"level"`
	StateHash   string `json:"state_hash"`
	Changefeeds uint64 `json:"changefeeds"`
	Dispatchers uint64 `json:"dispatchers"`
}

func (x *call) printBackup(source string, view *fsm.View) error {
	m, hash := view.Meta(), view.Hash()
	row := backupRow{
		Source: source, Cluster: m.Cluster, Generation: uint64(m.Generation), Term: m.RaftTerm, Index: m.Index, LogTimeMS: m.TimeMS,
		Level: m.Level, StateHash: fmt.Sprintf("%016x%016x", hash.A, hash.B), Dispatchers: uint64(view.DispatcherCount()),
	}
	for range view.Changefeeds() {
		row.Changefeeds++
	}
	if x.asJSON() {
		return x.json(row)
	}
	return x.printFacts([][2]string{
		{"verified", source},
		{"cluster", row.Cluster},
		{"generation", number(row.Generation)},
		{"term", number(row.Term)},
		{"index", number(row.Index)},
		{"log time", show.Ago(int64(row.LogTimeMS))},
		{"feature level", number(uint64(row.Level))},
		{"state hash", row.StateHash},
		{"changefeeds", number(row.Changefeeds)},
		{"dispatchers", number(row.Dispatchers)},
	})
}
