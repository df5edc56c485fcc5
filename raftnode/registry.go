package raftnode

import (
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/weir-project/weir/fsm"
)

// registry is the identity of this server in use: what it says of itself, and whom it knows.
type registry struct {
	dir string

	mu sync.Mutex
	id identity
}

func (g *registry) self() hello {
	g.mu.Lock()
	defer g.mu.Unlock()
	return hello{Cluster: g.id.Cluster, Server: g.id.Server, Folder: g.id.Folder, helloExtension: helloExtension{Lineage: g.id.Lineage}}
}

func (g *registry) stored() identity {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.id
}

func lostDirectory(id fsm.ServerID) error {
	return fmt.Errorf("server %s has lost the data directory that holds its votes; %s", id, repairRejoin)
}

// adopt stores the cluster that accepted a joiner. Peers met in another lineage may since have reused their ids.
func (g *registry) adopt(cluster string, l lineage) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id.Cluster == cluster && g.id.Lineage == l {
		return nil
	}
	return g.remember(func(id *identity) { id.Cluster, id.Lineage, id.Peers = cluster, l, nil })
}

// meet refuses servers of other clusters, servers that are not who was dialled, and servers that came back under their
// old id with another data folder: they have forgotten what they voted for and acknowledged.
func (g *registry) meet(other hello, expect fsm.ServerID) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case other.Cluster != "" && g.id.Cluster != "" && other.Cluster != g.id.Cluster:
		return fmt.Errorf("server %s is of cluster %s and server %s of cluster %s", other.Server, other.Cluster, g.id.Server, g.id.Cluster)
	case g.id.Joiner && g.id.Cluster == "":
		return fmt.Errorf("server %s has not joined a cluster yet", g.id.Server)
	case other.Server == "" || other.Folder == "":
		return errors.New("the other server does not say who it is")
	case expect != "" && other.Server != expect:
		return fmt.Errorf("the address belongs to server %s, not to %s", other.Server, expect)
	case other.Server == g.id.Server:
		return fmt.Errorf("the other server has this server's id %s", g.id.Server)
	}
	known, met := g.id.Peers[other.Server]
	if met && known != other.Folder {
		return lostDirectory(other.Server)
	}
	if met {
		return nil
	}
	return g.remember(func(id *identity) { id.Peers[other.Server] = other.Folder })
}

// joined notes the cluster that the log names.
func (g *registry) joined(cluster string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id.Cluster == cluster {
		return nil
	}
	return g.remember(func(id *identity) { id.Cluster = cluster })
}

// remember changes the identity on disk first. Requires g.mu.
func (g *registry) remember(change func(*identity)) error {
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

func (g *registry) begun() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.id.Begun
}

// begin notes that the folder holds a log. It also writes what the configuration added to the identity.
func (g *registry) begin() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.remember(func(id *identity) { id.Begun = true })
}

// initialLevel returns the cluster's initial feature level. It first stores the level seen in the log, if any, because
// that entry may be compacted before the last voter announces itself.
func (g *registry) initialLevel(seen uint32) (uint32, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if seen <= g.id.InitialLevel {
		return g.id.InitialLevel, nil
	}
	return seen, g.remember(func(id *identity) { id.InitialLevel = seen })
}
