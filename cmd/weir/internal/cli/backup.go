package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/cmd/weir/internal/backupfile"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/base/advice"
)

type backupGroup struct {
	Create backupCreate `cmd:"" help:"Write a consistent, verified backup of the cluster's state to a file."`
	Verify backupVerify `cmd:"" help:"Check a backup's checksum, state hash and invariants, and describe it."`
}

type backupCreate struct {
	Connection

	File string `arg:"" type:"path" help:"The file to write. An existing backup is replaced only by a verified backup of the same cluster."`
}

// Run takes a backup. --timeout bounds the search for a server but not the transfer, whose duration depends on the state's size.
func (c *backupCreate) Run(x *call) error {
	if info, err := os.Stat(c.File); c.File == "-" || (err == nil && !info.Mode().IsRegular()) {
		return usage("%s is not a regular file", c.File).Next("name the file to write")
	}
	api, err := x.connect()
	if err != nil {
		return err
	}
	dir := filepath.Dir(c.File)
	f, err := renameio.NewPendingFile(c.File, renameio.WithTempDir(dir))
	if err != nil {
		return usage("cannot write to %s", dir).Because("%v", errors.Unwrap(err))
	}
	defer func() { _ = f.Cleanup() }() // it does nothing after the rename
	backup, err := x.download(api, f.File)
	if err != nil {
		return err
	}
	if err := x.checkReplaceable(c.File, backup.State); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return err
	}
	return x.printBackup(c.File, backup)
}

// download writes a backup to f and verifies it.
func (x *call) download(api *client.Client, f *os.File) (backupfile.Backup, error) {
	began := time.Now()
	stop := x.whileWorking("downloading the backup")
	err := api.Backup(x, f, x.read())
	stop()
	if err != nil {
		return backupfile.Backup{}, err
	}
	backup, err := x.readBackup(f.Name())
	if err != nil {
		return backup, err
	}
	err = backup.Stamp(f, began)
	return backup, err
}

// checkReplaceable rejects overwriting the backup of another cluster. Servers that have lost their data directories can found
// a new, empty cluster at the old addresses, and the next scheduled backup would then destroy the only copy of the old one.
func (x *call) checkReplaceable(path string, state *fsm.View) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return usage("cannot check which cluster the existing file belongs to").Because("%v", err).Next("name another file")
	}
	defer func() { _ = f.Close() }()
	old, err := logcodec.ReadHeader(f)
	if err != nil {
		return nil // the file is not a backup
	}
	m := state.Meta()
	other := fmt.Sprintf("cluster %s, but the servers belong to cluster %s", old.Cluster, m.Cluster)
	if old.Cluster == m.Cluster {
		if !x.foundedAgain(path, m) {
			return nil
		}
		other = fmt.Sprintf("another cluster with the id %s: this one was founded separately, not restored from it", m.Cluster)
	}
	return &client.Error{
		Class: client.Rejected, Reason: "BACKUP_OF_OTHER_CLUSTER",
		Explanation: advice.Sayf("%s is a backup of %s; the file is unchanged", path, other).
			Next("if the servers have lost their data, restore it; otherwise name another file"),
	}
}

// foundedAgain reports whether the backup at path belongs to another cluster with the same id, which --cluster makes
// possible. A cluster that was never restored has had only one generation, so a backup with any other generation is not its
// own.
func (x *call) foundedAgain(path string, m fsm.Meta) bool {
	if m.GenerationWhy != fsm.GenerationBootstrap {
		return false
	}
	old, err := x.readBackup(path)
	return err == nil && old.State.Meta().Generation != m.Generation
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
	backup, err := x.readBackup(c.File)
	if err != nil {
		return err
	}
	return x.printBackup(c.File, backup)
}

func (x *call) readBackup(path string) (backupfile.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return backupfile.Backup{}, usage("cannot read the backup").Because("%v", err)
	}
	defer func() { _ = f.Close() }()
	defer x.whileWorking("verifying the backup")()
	backup, err := backupfile.Read(f)
	if err != nil {
		return backup, &client.Error{
			Class: client.Fault, Reason: "BACKUP_INVALID", Err: err,
			Explanation: advice.Sayf("%s is truncated, corrupt or not a backup (%v)", path, err).
				Next("decompress it if it is compressed, or use another copy"),
		}
	}
	return backup, nil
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
	// Groups and Shards are omitted without groups. Dispatchers does not count shards.
	Groups uint64 `json:"groups,omitempty"`
	Shards uint64 `json:"shards,omitempty"`
	// Created is in RFC 3339 format, or empty if it is unknown.
	Created string `json:"created"`
}

func (x *call) printBackup(source string, backup backupfile.Backup) error {
	view := backup.State
	m, hash := view.Meta(), view.Hash()
	summary := server.Summary(view)
	row := backupRow{
		Source: source, Cluster: m.Cluster, Generation: uint64(m.Generation), Term: m.RaftTerm, Index: m.Index, LogTimeMS: m.TimeMS,
		Level: m.Level, StateHash: fmt.Sprintf("%016x%016x", hash.A, hash.B),
		Changefeeds: uint64(summary.GetChangefeeds()), Dispatchers: summary.GetDispatchers(), Groups: uint64(len(summary.GetGroups())),
	}
	for _, group := range summary.GetGroups() {
		row.Shards += uint64(group.GetShards())
	}
	if !backup.Created.IsZero() {
		row.Created = backup.Created.UTC().Format(time.RFC3339)
	}
	if x.asJSON() {
		return x.json(row)
	}
	return x.printFacts(append([][2]string{
		{"verified", source},
		{"created", orElse(row.Created, "unknown")},
		{"cluster", row.Cluster},
		{"generation", number(row.Generation)},
		{"term", number(row.Term)},
		{"index", number(row.Index)},
		{"log time", show.Ago(int64(row.LogTimeMS))},
		{"feature level", number(uint64(row.Level))},
		{"state hash", row.StateHash},
		{"changefeeds", number(row.Changefeeds)},
		{"dispatchers", number(row.Dispatchers)},
	}, presentFacts([2]string{"groups", unlessZero(row.Groups)}, [2]string{"shards", unlessZero(row.Shards)})...))
}
