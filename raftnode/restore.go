package raftnode

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/base/advice"
)

// lineage identifies a restore as MILLISECONDS-INDEX-RANDOM, so later restores sort higher. Logs of different lineages share
// a cluster id, terms and indexes but not their contents, so their servers must never exchange entries.
type lineage string

// pending reports whether the view is the restored snapshot, before its new generation has begun.
func (l lineage) pending(view *fsm.View) bool {
	var ms, index uint64
	_, err := fmt.Sscanf(string(l), "%d-%d-", &ms, &index)
	return err == nil && view.Meta().GenerationAt <= index
}

// RestoreConfig describes the first server of a restored cluster.
type RestoreConfig struct {
	ID fsm.ServerID
	// DataDir must be missing or empty.
	DataDir string
	State   *fsm.View
	// Why is fsm.GenerationRestore or fsm.GenerationRecover.
	Why fsm.GenerationWhy
	Now time.Time
	// AfterGeneration, if set, is a generation that the new one must exceed, in addition to that of State.
	AfterGeneration fsm.Generation
}

// generationStep is the unit of a generation offset: about two years of minutes.
const generationStep = 1 << 20

// GenerationOffset returns how many minutes the restored cluster adds to the clock to get its generation. It is zero unless
// the previous generation is ahead of the clock, because a clock was wrong then or is wrong now.
//
// The new generation must exceed the previous one. Adding one to that would not be enough, because two restores of the same
// backup would then get the same generation and issue the same tokens. The offset is instead a whole number of large steps. Later
// restores arrive at the same offset, so their generations differ by the time between them, as usual.
func (c *RestoreConfig) GenerationOffset() fsm.Generation {
	ahead := int64(max(c.State.Meta().Generation, c.AfterGeneration)) - c.minute()
	steps := (max(ahead, 0) + generationStep - 1) / generationStep
	return fsm.Generation(steps * generationStep)
}

func (c *RestoreConfig) minute() int64 { return c.Now.Unix() / 60 }

// ErrNotEmpty means that a restore would overwrite data.
var ErrNotEmpty = errors.New("the data directory is not empty")

// Validate reports why [Restore] would fail, without writing anything.
func (c *RestoreConfig) Validate() error {
	const maxID = 128
	if c.ID == "" || len(c.ID) > maxID {
		return fmt.Errorf("the server id must have 1 to %d bytes", maxID)
	}
	if c.State.Meta().Generation == 0 {
		return errors.New("the state is from before the cluster's first election: there is nothing to restore")
	}
	if c.State.ServerRemoved(c.ID) || !c.State.CheckServerNotRevoked(c.ID).OK() {
		return advice.Errorf("server %s was removed from the cluster or revoked, and stays so after a restore", c.ID).
			Next("choose another --id")
	}
	if c.AfterGeneration >= fsm.MaxGeneration || c.minute()+int64(c.GenerationOffset()) >= int64(fsm.MaxGeneration) {
		return advice.Errorf("the new generation would exceed %d, the highest possible", fsm.MaxGeneration).
			Next("check the clock and --after-generation")
	}
	entries, err := os.ReadDir(c.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.Name() != "lost+found" { // the directory may be a mount point
			return advice.Errorf("%w: %s holds %s", ErrNotEmpty, c.DataDir, e.Name()).
				Next("move the directory aside, or choose another")
		}
	}
	return nil
}

// Restore creates the data directory of a single-server cluster with the given state. At its first start the server begins a
// new generation and rises to this version's feature level, so that others can join.
func Restore(c RestoreConfig) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if err := os.MkdirAll(c.DataDir, dirMode); err != nil {
		return err
	}
	// Creating the log file exclusively keeps out a concurrent restore. The FORMAT file is written last, so no server can start
	// from the directory of an interrupted restore.
	db, err := os.OpenFile(filepath.Join(c.DataDir, databaseFile), os.O_CREATE|os.O_EXCL|os.O_WRONLY, fileMode)
	if err != nil {
		return err
	}
	err = errors.Join(db.Close(), c.write())
	if err != nil {
		for _, name := range []string{formatFile, formatFile + ".tmp", identityFile, identityFile + ".tmp", snapshotsDir, databaseFile} {
			err = errors.Join(err, os.RemoveAll(filepath.Join(c.DataDir, name)))
		}
		return fmt.Errorf("restore into %s: %w", c.DataDir, err)
	}
	return syncDir(filepath.Dir(c.DataDir))
}

func (c *RestoreConfig) write() error {
	m := c.State.Meta()
	alone := raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(c.ID), Address: storedAddress(Peer{ID: c.ID})}},
	}
	meta := &raft.SnapshotMeta{Index: m.Index, Term: m.RaftTerm, Configuration: alone, ConfigurationIndex: m.Index}
	// Otherwise the server would start at term 1, below its own snapshot.
	values := map[string][]byte{keyCurrentTerm: binary.BigEndian.AppendUint64(nil, m.RaftTerm)}
	err := createStores(c.DataDir, values, meta, func(w io.Writer) error { return logcodec.WriteSnapshot(w, c.State) })
	if err != nil {
		return err
	}
	// The lineage gets the offset too, since it must sort above one that was made by a clock that ran ahead.
	offset := c.GenerationOffset()
	restoredAt := c.Now.Add(time.Duration(offset) * time.Minute)
	return initDataDir(c.DataDir, identity{
		Server: c.ID, Cluster: m.Cluster, DirectoryID: randomID(), Begun: true, InitialLevel: HighestLevel, Restored: c.Why,
		Lineage: lineage(fmt.Sprintf("%013d-%d-%s", restoredAt.UnixMilli(), m.Index, randomID())), GenerationOffset: offset,
	})
}

// restorePending returns the state of a restored server that has not begun its generation.
func (n *Node) restorePending() (*fsm.View, bool) {
	id := n.identity.stored()
	view, fault := n.machine.View()
	return view, fault == nil && id.Restored != 0 && id.Lineage.pending(view)
}

// Restoring reports whether this server was restored, and has yet to begin its generation.
func (n *Node) Restoring() bool {
	_, pending := n.restorePending()
	return pending
}

// beginRestoredGeneration runs before a restored leader serves anything. An earlier restore of the same backup may have used
// the current minute as its generation, so this one waits for the next.
func (l *leadership) beginRestoredGeneration(ctx context.Context, term uint64) error {
	n := l.n
	view, pending := n.restorePending()
	if !pending {
		return nil
	}
	offset := n.identity.stored().GenerationOffset
	used, m := n.cfg.Generation()+offset, view.Meta()
	if len(n.cfg.Peers) > 1 { // restoring on every server would create several clusters that issue the same tokens
		return errors.New("a restored server first starts alone: list only itself in --peer, " +
			"and start the others with --join and empty data directories")
	}
	if used < m.Generation {
		return fmt.Errorf("%s: the clock is %d minutes behind the restored generation: correct it, or restore again",
			fsm.GenerationNotNew, m.Generation-used)
	}
	l.log.Info("restored: waiting up to 60 s for the next minute, which becomes the new generation", "generation", used+1)
	for n.cfg.Generation()+offset <= used {
		if err := clock.Sleep(ctx, n.cfg.Timers, announceSoon); err != nil {
			return err
		}
	}
	begin := &fsm.BeginGeneration{Generation: used + 1, Cluster: m.Cluster, Why: n.identity.stored().Restored}
	if err := l.proposeDirectly(ctx, term, begin); err != nil {
		return err
	}
	n.noteCommit()
	l.log.Info("began a new generation; dispatchers are placed once all older leases have expired",
		"generation", begin.Generation, "in", fsm.HoldMS*time.Millisecond)
	return nil
}
