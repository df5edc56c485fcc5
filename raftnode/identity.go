package raftnode

import (
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// identityStore holds this server's identity, including the directory ids of its peers, and persists changes to it.
type identityStore struct {
	dir string

	mu sync.Mutex
	id identity
}

func (g *identityStore) self() hello {
	g.mu.Lock()
	defer g.mu.Unlock()
	return hello{
		Cluster: g.id.Cluster, Server: g.id.Server, DirectoryID: g.id.DirectoryID, Lineage: g.id.Lineage,
	}
}

func (g *identityStore) stored() identity {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.id
}

func lostDirectory(id fsm.ServerID) error {
	return advice.Errorf("%s", lostDirectoryText(id)).Next("%s", repairRejoin)
}

// lostDirectoryText is part of the handshake and must not change. The rejected server recognizes it.
func lostDirectoryText(id fsm.ServerID) string {
	return fmt.Sprintf("server %s has lost the data directory that holds its votes", id)
}

// adopt stores the cluster and lineage that have accepted this server as a joiner. It forgets the peers' directory ids, because
// after a restore, the same server ids may be in use with new directories.
func (g *identityStore) adopt(cluster string, l lineage) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id.Cluster == cluster && g.id.Lineage == l {
		return nil
	}
	return g.update(func(id *identity) { id.Cluster, id.Lineage, id.Peers = cluster, l, nil })
}

// checkPeer rejects a peer that belongs to another cluster, is not the server that was dialed, or has returned under its old
// id with a new data directory and so has lost its votes and acknowledged entries. It records a new peer's directory id.
func (g *identityStore) checkPeer(other hello, expect fsm.ServerID) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case other.Cluster != "" && g.id.Cluster != "" && other.Cluster != g.id.Cluster:
		return fmt.Errorf("server %s is in cluster %s but server %s is in cluster %s", other.Server, other.Cluster, g.id.Server, g.id.Cluster)
	case g.id.Joiner && g.id.Cluster == "":
		return fmt.Errorf("server %s has not joined a cluster yet", g.id.Server)
	case other.Server == "" || other.DirectoryID == "":
		return errors.New("the peer sent no server id or directory id")
	case expect != "" && other.Server != expect:
		return fmt.Errorf("the address belongs to server %s, not to %s", other.Server, expect)
	case other.Server == g.id.Server:
		return fmt.Errorf("the other server has this server's id %s", g.id.Server)
	}
	known, met := g.id.Peers[other.Server]
	if met && known != other.DirectoryID {
		return lostDirectory(other.Server)
	}
	if met {
		return nil
	}
	return g.update(func(id *identity) { id.Peers[other.Server] = other.DirectoryID })
}

// setCluster stores the cluster id found in the log.
func (g *identityStore) setCluster(cluster string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id.Cluster == cluster {
		return nil
	}
	return g.update(func(id *identity) { id.Cluster = cluster })
}

// setDiverged marks the state in the data directory as wrong from an index on; 0 removes the mark.
func (g *identityStore) setDiverged(index uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.update(func(id *identity) { id.Diverged = index })
}

// update persists a change before making it visible. Requires g.mu.
func (g *identityStore) update(change func(*identity)) error {
	next := g.id
	next.Peers = make(map[fsm.ServerID]string, len(g.id.Peers)+1)
	maps.Copy(next.Peers, g.id.Peers)
	change(&next)
	if g.dir != "" {
		if err := writeIdentity(g.dir, next); err != nil {
			return err
		}
	}
	g.id = next
	return nil
}

func (g *identityStore) hasLog() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.id.Begun
}

// markHasLog records that the directory holds a log. This also persists a cluster id that came from the configuration.
func (g *identityStore) markHasLog() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.update(func(id *identity) { id.Begun = true })
}

// initialLevel returns the feature level of the version that created the cluster. seen is that level if this process has applied
// the cluster's first entry, and zero otherwise. It is stored in the identity file, because the entry may be compacted before
// every voter has announced itself and the level can be raised.
func (g *identityStore) initialLevel(seen uint32) (uint32, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if seen <= g.id.InitialLevel {
		return g.id.InitialLevel, nil
	}
	return seen, g.update(func(id *identity) { id.InitialLevel = seen })
}
