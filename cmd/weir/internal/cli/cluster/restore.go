package cluster

import (
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/backupfile"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/raftnode"
)

type serverRestore struct {
	Offline

	File   string `arg:"" optional:"" type:"path" help:"A file written by weir backup create."`
	From   string `type:"path" placeholder:"DIR" help:"Recover from the data directory of a stopped server instead. It is not modified."`
	DryRun bool   `help:"Only verify and describe the source. Of several surviving directories, use the highest term, then index."`

	AfterGeneration uint32 `placeholder:"N" help:"Begin a generation above this one, if the cluster has used a generation that is ahead of both the backup and this clock."`
}

// restore creates the data directory of the first server of a restored cluster.
func (c *serverRestore) restore(x *call.Call, id, dir string) error {
	x.Flags = &call.Connection{Output: c.Output}
	backup, why, err := c.read(x)
	if err != nil {
		return err
	}
	cfg := raftnode.RestoreConfig{
		ID: fsm.ServerID(id), DataDir: dir, State: backup.State, Why: why, Now: time.Now(), AfterGeneration: fsm.Generation(c.AfterGeneration),
	}
	owner := findDataOwner(dir, c.From)
	err = cfg.Validate()
	if err == nil && !c.DryRun {
		err = raftnode.Restore(cfg)
	}
	if errors.Is(err, raftnode.ErrNotEmpty) {
		return call.Saying(client.Error{Class: client.Invalid, Reason: "DATA_DIR_NOT_EMPTY", Err: err}, advice.Of(err))
	}
	if err == nil && !c.DryRun {
		err = owner.give(dir)
	}
	if err != nil {
		return err
	}
	if cfg.GenerationOffset() > 0 {
		x.Note("weir: the previous generation is ahead of this clock (%s), so the new one is moved ahead too;\n"+
			"  take a new backup afterwards; to restore an older one later, pass the cluster's generation as --after-generation",
			cfg.Now.UTC().Format(time.RFC3339))
	}
	if level := backup.State.Meta().Level; level < fsm.HighestLevel {
		x.Note("weir: the restored cluster raises its feature level from %d to %d, after which no earlier release can run it;\n"+
			"  to keep the option to roll back, restore with the release that you may return to", level, fsm.HighestLevel)
	}
	x.NoteFailsafeWorkers(backup.State)
	if err := printBackup(x, c.File+c.From, backup); err != nil || c.DryRun || x.AsJSON() {
		return err
	}
	return x.PrintLine("\nRestored into %s. %s\nStop every old server. Start this one with only itself in --peer,\n"+
		"then start two more with --join and empty data directories. Do not restore on those.", dir, owner.describe())
}

// read returns the state to restore, from the backup or the surviving directory.
func (c *serverRestore) read(x *call.Call) (backupfile.Backup, fsm.GenerationWhy, error) {
	switch {
	case (c.File == "") == (c.From == ""):
		return backupfile.Backup{}, 0, call.Usage("a restore needs exactly one origin").
			Next("name either a backup file or --from DIR")
	case c.File != "":
		backup, err := readBackup(x, c.File)
		return backup, fsm.GenerationRestore, err
	default:
		state, err := readSurvivor(x, c.From)
		return backupfile.Backup{State: state}, fsm.GenerationRecover, err
	}
}

// readSurvivor replays the whole log: a server cannot know which of its last entries were committed.
func readSurvivor(x *call.Call, dir string) (_ *fsm.View, err error) {
	defer x.WhileWorking("replaying the log")()
	old, err := raftnode.OpenOffline(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	if err := old.CheckAgreed(); err != nil {
		return nil, err
	}
	_, newest, err := old.Range()
	if err != nil {
		return nil, err
	}
	return old.StateAt(x, newest)
}
