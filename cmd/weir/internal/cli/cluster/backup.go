package cluster

import (
	"cmp"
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
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/base/advice"
)

// BackupGroup has the subcommands of weir backup.
type BackupGroup struct {
	Create backupCreate `cmd:"" help:"Write a consistent, verified backup of the cluster's state to a file."`
	Verify backupVerify `cmd:"" help:"Check a backup's checksum, state hash and invariants, and describe it."`
}

type backupCreate struct {
	call.Connection

	File string `arg:"" type:"path" help:"The file to write. An existing backup is replaced only by a verified backup of the same cluster."`
}

// Run takes a backup. --timeout bounds the search for a server but not the transfer, whose duration depends on the state's size.
func (c *backupCreate) Run(x *call.Call) error {
	if info, err := os.Stat(c.File); c.File == "-" || (err == nil && !info.Mode().IsRegular()) {
		return call.Usage("%s is not a regular file", c.File).Next("name the file to write")
	}
	api, err := x.Connect()
	if err != nil {
		return err
	}
	dir := filepath.Dir(c.File)
	f, err := renameio.NewPendingFile(c.File, renameio.WithTempDir(dir))
	if err != nil {
		return call.Usage("cannot write to %s", dir).Because("%v", errors.Unwrap(err))
	}
	defer func() { _ = f.Cleanup() }() // it does nothing after the rename
	backup, err := download(x, api, f.File)
	if err != nil {
		return err
	}
	if err := checkReplaceable(x, c.File, backup.State); err != nil {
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
	return printBackup(x, c.File, backup)
}

// download writes a backup to f and verifies it.
func download(x *call.Call, api *client.Client, f *os.File) (backupfile.Backup, error) {
	began := time.Now()
	stop := x.WhileWorking("downloading the backup")
	err := api.Backup(x, f, x.Read())
	stop()
	if err != nil {
		return backupfile.Backup{}, err
	}
	backup, err := readBackup(x, f.Name())
	if err != nil {
		return backup, err
	}
	err = backup.Stamp(f, began)
	return backup, err
}

// checkReplaceable rejects overwriting the backup of another cluster. Servers that have lost their data directories can found
// a new, empty cluster at the old addresses, and the next scheduled backup would then destroy the only copy of the old one.
func checkReplaceable(x *call.Call, path string, state *fsm.View) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return call.Usage("cannot check which cluster the existing file belongs to").Because("%v", err).Next("name another file")
	}
	defer func() { _ = f.Close() }()
	old, err := logcodec.ReadHeader(f)
	if err != nil {
		return nil // the file is not a backup
	}
	m := state.Meta()
	other := fmt.Sprintf("cluster %s, but the servers belong to cluster %s", old.Cluster, m.Cluster)
	if old.Cluster == m.Cluster {
		if !foundedAgain(x, path, m) {
			return nil
		}
		other = fmt.Sprintf("another cluster with the id %s: this one was founded separately, not restored from it", m.Cluster)
	}
	return call.CommandError(client.Rejected, "BACKUP_OF_OTHER_CLUSTER", "%s is a backup of %s; the file is unchanged", path, other).
		Next("if the servers have lost their data, restore it; otherwise name another file")
}

// foundedAgain reports whether the backup at path belongs to another cluster with the same id, which --cluster makes
// possible. A cluster that was never restored has had only one generation, so a backup with any other generation is not its
// own.
func foundedAgain(x *call.Call, path string, m fsm.Meta) bool {
	if m.GenerationWhy != fsm.GenerationBootstrap {
		return false
	}
	old, err := readBackup(x, path)
	return err == nil && old.State.Meta().Generation != m.Generation
}

// Offline holds the flags of commands that need no cluster.
type Offline struct {
	Output string `short:"o" enum:"table,json" default:"table" help:"Output format: table or json."`
}

type backupVerify struct {
	Offline

	File string `arg:"" type:"path" help:"The backup."`
}

// Run verifies a backup.
func (c *backupVerify) Run(x *call.Call) error {
	x.Flags = &call.Connection{Output: c.Output}
	backup, err := readBackup(x, c.File)
	if err != nil {
		return err
	}
	return printBackup(x, c.File, backup)
}

func readBackup(x *call.Call, path string) (backupfile.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return backupfile.Backup{}, call.Usage("cannot read the backup").Because("%v", err)
	}
	defer func() { _ = f.Close() }()
	defer x.WhileWorking("verifying the backup")()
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

// BackupRow is the JSON output that describes a backup.
type BackupRow struct {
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

func printBackup(x *call.Call, source string, backup backupfile.Backup) error {
	view := backup.State
	m, hash := view.Meta(), view.Hash()
	summary := server.Summary(view)
	row := BackupRow{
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
	if x.AsJSON() {
		return x.JSON(row)
	}
	return x.PrintFacts(append([][2]string{
		{"verified", source},
		{"created", cmp.Or(row.Created, "unknown")},
		{"cluster", row.Cluster},
		{"generation", call.Number(row.Generation)},
		{"term", call.Number(row.Term)},
		{"index", call.Number(row.Index)},
		{"log time", show.Ago(int64(row.LogTimeMS))},
		{"feature level", call.Number(uint64(row.Level))},
		{"state hash", row.StateHash},
	}, call.PresentFacts([][2]string{
		{"changefeeds", call.UnlessZero(row.Changefeeds)},
		{"dispatchers", call.UnlessZero(row.Dispatchers)},
		{"groups", call.UnlessZero(row.Groups)},
		{"shards", call.UnlessZero(row.Shards)},
	}...)...))
}
