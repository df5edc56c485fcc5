package show

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/weir-project/weir/api/weirv1"
)

// Cluster is the control plane's status.
type Cluster struct {
	Cluster          string   `json:"cluster"`
	Leader           string   `json:"leader"`
	LeaderAddress    string   `json:"leader_address"`
	Term             uint64   `json:"term"`
	Generation       uint64   `json:"generation"`
	Level            uint32   `json:"level"`
	Index            uint64   `json:"index"`
	LogTimeMS        uint64   `json:"log_time_ms"`
	Server           string   `json:"server"`
	Stale            bool     `json:"stale"`
	AgeMS            uint64   `json:"age_ms"`
	Dispatchers      uint64   `json:"dispatchers"`
	RunningOperators uint32   `json:"running_operators"`
	Nodes            uint32   `json:"nodes"`
	Members          []Member `json:"members"`
	// CommonIndex is the log index at which the members' state hashes were compared; 0: they were not.
	CommonIndex uint64 `json:"common_index"`
	HashesEqual bool   `json:"hashes_equal"`
	// AvailableLevel is the feature level that the cluster can be upgraded to, if any.
	AvailableLevel uint32 `json:"available_level,omitempty"`
	// These are omitted without groups. The other counts include nothing of a group.
	Groups  uint32 `json:"groups,omitempty"`
	Shards  uint64 `json:"shards,omitempty"`
	Workers uint32 `json:"workers,omitempty"`
}

// Member is a server of the cluster.
type Member struct {
	ID           string `json:"id"`
	Address      string `json:"address"`
	RaftAddress  string `json:"raft_address"`
	Voter        bool   `json:"voter"`
	HighestLevel uint32 `json:"highest_level"`
	Reachable    bool   `json:"reachable"`
	Role         string `json:"role"`
	AppliedIndex uint64 `json:"applied_index"`
	Hash         string `json:"hash"`
	InContact    bool   `json:"in_contact"`
	Error        string `json:"error"`
	// EntriesBehind and Lagging are reported only by the leader.
	EntriesBehind uint64 `json:"entries_behind"`
	Lagging       bool   `json:"lagging"`
	Disk          *Disk  `json:"disk,omitempty"`
	Version       string `json:"version,omitempty"`
	ContactAgeMS  uint64 `json:"contact_age_ms,omitempty"`
}

// Disk is the condition of a server's disk.
type Disk struct {
	// State is ok, slow, low or full.
	State         string `json:"state"`
	FreeBytes     uint64 `json:"free_bytes"`
	RequiredBytes uint64 `json:"required_bytes"`
}

// Summary is a table cell, empty if the condition is unknown.
func (d *Disk) Summary() string {
	switch {
	case d == nil:
		return ""
	case d.FreeBytes < d.RequiredBytes:
		return fmt.Sprintf("%s (%s free, needs %s)", d.State, humanize.IBytes(d.FreeBytes), humanize.IBytes(d.RequiredBytes))
	default:
		return d.State
	}
}

// Lag is a table cell, empty unless the member is lagging.
func (m *Member) Lag() string {
	if !m.Lagging {
		return ""
	}
	return fmt.Sprintf("%d entries", m.EntriesBehind)
}

// ClusterRow converts a status response.
func ClusterRow(s *weirv1.GetStatusResponse) Cluster {
	h := s.GetHeader()
	c := Cluster{
		Cluster: s.GetCluster(), Leader: s.GetLeader(), LeaderAddress: s.GetLeaderAddress(), Term: s.GetTerm(),
		Generation: s.GetGeneration(), Level: s.GetLevel(), Index: h.GetIndex(), LogTimeMS: h.GetLogTimeMs(),
		Server: h.GetServer(), Stale: h.GetStale(), AgeMS: h.GetAgeMs(), Dispatchers: s.GetDispatchers(),
		RunningOperators: s.GetRunningOperators(), Nodes: s.GetNodes(), CommonIndex: s.GetCommonIndex(),
		HashesEqual: s.GetHashesEqual(), AvailableLevel: s.GetAvailableLevel(), Members: []Member{},
		Groups: s.GetGroups(), Shards: s.GetShards(), Workers: s.GetWorkers(),
	}
	for _, m := range s.GetMembers() {
		row := Member{
			ID: m.GetId(), Address: m.GetAddress(), RaftAddress: m.GetRaftAddress(), Voter: m.GetVoter(),
			HighestLevel: m.GetHighestLevel(), Reachable: m.GetReachable(), Role: Word(m.GetRole().String(), "ROLE_"),
			AppliedIndex: m.GetAppliedIndex(), InContact: m.GetInContact(), Error: m.GetError(),
			EntriesBehind: m.GetEntriesBehind(), Lagging: m.GetLagging(), Version: m.GetVersion(), ContactAgeMS: m.GetContactAgeMs(),
		}
		if d := m.GetDisk(); d != nil {
			row.Disk = &Disk{State: Word(d.GetState().String(), "DISK_STATE_"), FreeBytes: d.GetFreeBytes(), RequiredBytes: d.GetRequiredBytes()}
		}
		if d := m.GetHash(); d != nil {
			row.Hash = fmt.Sprintf("%016x%016x", d.GetA(), d.GetB())
		}
		c.Members = append(c.Members, row)
	}
	return c
}

// Differ reports whether members have different state hashes at the same log index.
func (c *Cluster) Differ() bool { return c.CommonIndex != 0 && !c.HashesEqual }
