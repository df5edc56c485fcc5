package raftnode

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A server whose log or snapshot is damaged repairs itself before it starts Raft: it keeps its term and its vote, and replaces
// everything else with a snapshot from the leader.
//
// Simply discarding the log would be unsafe, because the server could then vote for a candidate that lacks entries which it
// helped to commit. The repair is safe because the leader's term is at least this server's, and because the snapshot covers the
// whole log that the leader had after this server stopped. Every entry that this server acknowledged is then either in the
// snapshot or can never commit.
//
// The request is a handshake with the field Repair. The leader responds with lines of JSON, and then with the snapshot's data.

const (
	// repairElections is how long a damaged server looks for a leader, in election timeouts.
	repairElections = 40
	// repairIdleTimeout ends a transfer on which nothing arrives. The leader sends an empty line at a shorter interval while it
	// takes the snapshot.
	repairIdleTimeout = 3 * time.Second
	repairKeepalive   = time.Second

	// repairDir holds the new stores until they are complete.
	repairDir = "repair.tmp"
	// damagedDatabaseFile keeps the replaced log for a diagnosis.
	damagedDatabaseFile = "raft.damaged"
)

// repairOffer is the leader's response to a request for a repair. It has either an error or the other fields.
type repairOffer struct {
	Error    string             `json:"error,omitempty"`
	Term     uint64             `json:"term,omitempty"`
	Snapshot *raft.SnapshotMeta `json:"snapshot,omitempty"`
}

// repairer is the [peerAuthorizer] of a server that is being repaired.
type repairer struct {
	cfg    *Config
	known  *identityStore
	values map[string][]byte

	mu sync.Mutex
	// addresses starts with Config.Peers. A server that joined may know no other, but the leader keeps dialing it.
	addresses map[fsm.ServerID]string
}

// repairFromLeader returns nil if the data directory can now be opened.
func repairFromLeader(cfg *Config, damage *damageError) error {
	id, _, err := loadIdentity(cfg)
	if err != nil {
		return err
	}
	if len(id.Peers) == 0 { // it has never met another server
		return damage
	}
	// The term and the vote have not been checked if the damage was found elsewhere first.
	db, err := inspectVotes(cfg.DataDir)
	if err != nil {
		return err
	}
	r := &repairer{cfg: cfg, known: &identityStore{dir: cfg.DataDir, id: id}, values: db.values, addresses: map[fsm.ServerID]string{}}
	for _, p := range cfg.Peers {
		if p.ID != cfg.ID {
			r.addresses[p.ID] = p.RaftAddress
		}
	}
	cfg.Logger.Error("this server's data cannot be used: asking the leader for its state", "cause", damage.cause().Error())
	staging := filepath.Join(cfg.DataDir, repairDir)
	defer func() { _ = os.RemoveAll(staging) }() // the next repair removes what is left
	if err := r.download(staging); err != nil {
		fault := *damage.fault
		fault.Advice = fmt.Sprintf("no leader could supply its state (%v); start this server again when the others have a leader, or %s",
			err, repairRejoin)
		return &fault
	}
	if err := r.install(staging); err != nil {
		return fmt.Errorf("replace the data in %s with the leader's state: %w", cfg.DataDir, err)
	}
	return nil
}

// inspectVotes returns the term and the vote. It fails if they are damaged or a server is using the directory.
func inspectVotes(dir string) (database, error) {
	db, err := inspectDatabase(dir)
	if db.store != nil {
		return db, db.store.Close()
	}
	if damage, ok := errors.AsType[*damageError](err); ok && damage.extent == damagedState {
		return db, nil
	}
	return db, err
}

// download asks the servers in turn, until the leader has supplied a snapshot.
func (r *repairer) download(staging string) error {
	conns, err := listen(r.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conns.Close() }() // the outcome does not depend on it
	conns.start(r)
	searching, cancel := context.WithTimeout(context.Background(), repairElections*r.cfg.Timing.Election())
	defer cancel()
	for {
		failures := []string{}
		for _, peer := range r.peers() {
			err := r.downloadFrom(conns, peer, staging)
			if err == nil {
				return nil
			}
			failures = append(failures, fmt.Sprintf("%s: %v", peer, err))
		}
		if len(failures) == 0 {
			failures = append(failures, "no other server has called")
		}
		if clock.Sleep(searching, r.cfg.Timers, r.cfg.Timing.Election()) != nil {
			return errors.New(strings.Join(failures, "; "))
		}
	}
}

func (r *repairer) downloadFrom(conns *stream, peer fsm.ServerID, staging string) error {
	conn, err := conns.Dial(raft.ServerAddress(peer), repairIdleTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the outcome does not depend on it
	var offer repairOffer
	decoder := json.NewDecoder(activeConn{conn})
	if err := decoder.Decode(&offer); err != nil {
		return fmt.Errorf("it does not respond, or runs a release that cannot repair servers: %w", err)
	}
	if offer.Error != "" || offer.Snapshot == nil {
		return errors.New(offer.Error)
	}
	if term := r.values[keyCurrentTerm]; term == nil || offer.Term < binary.BigEndian.Uint64(term) {
		return fmt.Errorf("it leads in term %d, which this server has left", offer.Term)
	}
	if err := os.RemoveAll(staging); err != nil {
		return err
	}
	r.cfg.Logger.Info("receiving the leader's state", "leader", peer, "index", offer.Snapshot.Index, "bytes", offer.Snapshot.Size)
	data := io.LimitReader(io.MultiReader(decoder.Buffered(), activeConn{conn}), offer.Snapshot.Size)
	// A term below that of the snapshot would let this server accept a deposed leader.
	values := maps.Clone(r.values)
	values[keyCurrentTerm] = binary.BigEndian.AppendUint64(nil, offer.Term)
	return createStores(staging, values, offer.Snapshot, func(sink io.Writer) error {
		// Decoding verifies the checksum, which also shows that the data is complete.
		_, err := readSnapshot(bufio.NewReader(io.TeeReader(data, sink)))
		return err
	})
}

// install moves the new stores into the data directory. After a crash at any step, the directory is either still damaged or has
// the new snapshot, which supersedes whatever remains of the old log.
func (r *repairer) install(staging string) error {
	dir := r.cfg.DataDir
	if _, err := inspectVotes(dir); err != nil { // another process may have started meanwhile
		return err
	}
	if err := replaceSnapshots(filepath.Join(dir, snapshotsDir), filepath.Join(staging, snapshotsDir)); err != nil {
		return err
	}
	database, kept := filepath.Join(dir, databaseFile), filepath.Join(dir, damagedDatabaseFile)
	_ = os.Remove(kept)
	_ = os.Link(database, kept) // the repair does not depend on the copy
	if err := os.Rename(filepath.Join(staging, databaseFile), database); err != nil {
		return err
	}
	end, err := openLogEnd(dir, 0)
	if err != nil {
		return err
	}
	return errors.Join(end.file.Close(), r.known.setDiverged(0)) // which also syncs the directory
}

// replaceSnapshots moves the snapshot in from to dir, and only then deletes the others.
func replaceSnapshots(dir, from string) error {
	old, err := snapshotFiles{dir: dir}.names()
	if err != nil {
		return err
	}
	received, err := snapshotFiles{dir: from}.names()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	for _, name := range received {
		if err := os.Rename(filepath.Join(from, name.id), filepath.Join(dir, name.id)); err != nil {
			return err
		}
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	for _, name := range old {
		if err := os.RemoveAll(filepath.Join(dir, name.id)); err != nil {
			return err
		}
	}
	return syncDir(dir)
}

func (r *repairer) peers() []fsm.ServerID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.addresses))
}

func (r *repairer) self() hello {
	h := r.known.self()
	h.Address, h.Joined, h.Repair = r.cfg.RaftAdvertise, true, true
	return h
}

// checkPeer accepts the servers that this one dials. It rejects those that dial it, since Raft is not running, but notes their
// addresses, because one of them may be the leader.
func (r *repairer) checkPeer(other hello, expect fsm.ServerID) error {
	self := r.known.self()
	if other.Cluster != self.Cluster || other.Lineage != self.Lineage {
		return fmt.Errorf("servers %s and %s belong to different clusters, or to different restores of one", self.Server, other.Server)
	}
	if err := r.known.checkPeer(other, expect); err != nil || expect != "" {
		return err
	}
	if other.Address != "" {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.addresses[other.Server] = other.Address
	}
	return fmt.Errorf("server %s is repairing its data directory", self.Server)
}

func (*repairer) rejected(*handshakeRejectedError) {}

// route resolves an address for the stream. The Raft configuration is part of the damaged data, so the repairer dials servers by
// id, and stored is such an id.
func (r *repairer) route(stored string) (fsm.ServerID, []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fsm.ServerID(stored), []string{r.addresses[fsm.ServerID(stored)]}
}

// serveRepair is never called, because checkPeer rejects every caller.
func (*repairer) serveRepair(net.Conn, fsm.ServerID) {}

// activeConn fails a read or write that makes no progress for repairIdleTimeout.
type activeConn struct{ net.Conn }

func (c activeConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(clock.Wall().Add(repairIdleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c activeConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(clock.Wall().Add(repairIdleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
