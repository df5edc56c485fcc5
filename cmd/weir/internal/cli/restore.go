package cli

import (
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

type serverRestore struct {
	offline

	File   string `arg:"" optional:"" type:"path" help:"A file written by weir backup create."`
	From   string `type:"path" placeholder:"DIR" help:"Recover from the data directory of a stopped server instead. It is not modified."`
	DryRun bool   `help:"Only verify and describe the source. Of several surviving directories, use the highest term, then index."`
}

// restore creates the data directory of the first server of a restored cluster.
func (c *serverRestore) restore(x *call, id, dir string) (err error) {
	x.flags = &Connection{Output: c.Output}
	cfg := raftnode.RestoreConfig{ID: fsm.ServerID(id), DataDir: dir, Why: fsm.GenerationRestore, Now: time.Now()}
	switch {
	case (c.File == "") == (c.From == ""):
		return usage("name either a backup file or --from DIR")
	case c.File != "":
		cfg.State, err = x.readBackup(c.File)
	default:
		cfg.Why = fsm.GenerationRecover
		cfg.State, err = x.readSurvivor(c.From)
	}
	if err != nil {
		return err
	}
	if c.DryRun {
		err = cfg.Validate()
	} else {
		err = raftnode.Restore(cfg)
	}
	if errors.Is(err, raftnode.ErrNotEmpty) {
		return &client.Error{Class: client.Invalid, Reason: "DATA_DIR_NOT_EMPTY", Message: err.Error(), Err: err}
	}
	if err != nil {
		return err
	}
	if err := x.printBackup(c.File+c.From, cfg.State); err != nil || c.DryRun || x.asJSON() {
		return err
	}
	return x.printLine("\nRestored into %s. Stop every old server. Start this one with only itself in --peer,\n"+
		"then start two more with --join and empty data directories. Do not restore on those.", dir)
}

// readSurvivor replays the whole log: a server cannot know which of its last entries were committed.
func (x *call) readSurvivor(dir string) (_ *fsm.View, err error) {
	defer x.whileWorking("replaying the log")()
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
