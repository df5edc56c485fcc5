package fsm

import (
	"fmt"
	"slices"
	"strconv"
)

// The verdicts of the commands in this file have the group's name and id in Facts.Changefeed
// and Facts.ChangefeedID, and a shard's name in Facts.Table.

// MaxShardsPerCommand bounds the shards that one command creates or names, and thereby the count of a group. No lease is renewed
// while a command is applied, so a larger set of named shards is added in several commands.
const MaxShardsPerCommand = 10_000

// CreateGroup creates a shard group. Its shards are initially absent.
type CreateGroup struct {
	Name string
	// Count is the number of shards. Zero creates a group of named shards, which starts with Shards.
	Count        uint32
	Shards       []string
	Placement    PlacementRules
	MaxPerWorker uint32
	Protected    bool
	Tolerance    Tolerance
	Interval     CheckpointInterval
}

func (m *CreateGroup) apply(s *State, x entryContext) Verdict {
	if v := m.admissible(s); !v.OK() {
		return v
	}
	spec := GroupSpec{Kind: GroupNamed}
	if m.Count > 0 {
		spec = GroupSpec{Kind: GroupCounted, Count: m.Count}
	}
	s.meta.LastChangefeed++
	group := Changefeed{
		ID: s.meta.LastChangefeed, Name: m.Name, Status: ChangefeedRunning, SinkFenced: true, Run: s.nextRun(),
		CreatedAt: x.index, StatusAt: x.index, StatusBy: x.by, Placement: m.Placement, Group: spec, MaxPerWorker: m.MaxPerWorker,
		Protected: m.Protected, Tolerance: m.Tolerance,
	}
	s.changeInterval(&group, m.Interval)
	s.setChangefeed(group)
	s.recordAction(group)
	s.adoptInterval(group.Name)
	for i := range int(m.Count) {
		s.addShard(group, strconv.Itoa(i), x)
	}
	for _, name := range m.Shards {
		s.addShard(group, name, x)
	}
	return accepted(feedFacts(group))
}

func (m *CreateGroup) admissible(s *State) Verdict {
	switch err := CheckGroupName(m.Name); {
	case err != nil:
		return malformed(err.Error())
	case m.Count > MaxShardsPerCommand:
		return malformed(fmt.Sprintf("the count %d is above the limit of %d; a group of named shards can have more", m.Count, MaxShardsPerCommand))
	case m.Count > 0 && len(m.Shards) > 0:
		return malformed("a group has either a count or named shards")
	}
	if v := checkShardNames(m.Shards); !v.OK() {
		return v
	}
	if v := s.checkGroupRules(m.Placement, m.MaxPerWorker, m.Protected, m.Tolerance); !v.OK() {
		return v
	}
	if v := s.checkInterval(m.Interval); !v.OK() {
		return v
	}
	if old, taken := s.ChangefeedOrGroup(m.Name); taken {
		return nameTaken(old)
	}
	return s.roomForDispatchers(int(m.Count) + len(m.Shards))
}

func (d *data) checkGroupRules(rules PlacementRules, maxPerWorker uint32, protected bool, tolerance Tolerance) Verdict {
	if v := d.RequireLevel(Level8); tolerance != (Tolerance{}) && !v.OK() {
		return v
	}
	if v := d.RequireLevel(Level6); protected && !v.OK() {
		return v
	}
	if v := d.RequireLevel(Level5); maxPerWorker != 0 && !v.OK() {
		return v
	}
	return d.checkPlacementRules(rules)
}

// addShard creates an absent shard. If an earlier shard of that name is still stopping, the new one waits for it; see HeldBy.
func (s *State) addShard(group Changefeed, name string, x entryContext) {
	s.addTable(group, tableLayout{TableRef{Name: name}, []Span{WholeTable()}}, Position{}, x)
}

// groupNamed finds a group that is not being removed.
func (s *State) groupNamed(name string) (Changefeed, Verdict) {
	group, ok := s.groupRow(name)
	switch {
	case !ok:
		return group, rejected(UnknownGroup, Facts{Changefeed: name})
	case group.Status == ChangefeedIsRemoving:
		return group, rejected(GroupRemoving, feedFacts(group))
	default:
		return group, accepted(feedFacts(group))
	}
}

// shardsNamed returns the shards with the given names, or rejects the first name that the group lacks.
func (s *State) shardsNamed(group Changefeed, names []string) ([]Table, Verdict) {
	shards := make([]Table, len(names))
	for i, name := range names {
		t, ok := s.TableNamed(group, "", name)
		if !ok {
			return nil, rejected(UnknownShard, Facts{Changefeed: group.Name, ChangefeedID: group.ID, Table: name})
		}
		shards[i] = t
	}
	return shards, accepted(Facts{})
}

// ChangeShards adds and removes shards of a group of named shards, or parks shards of any group. Adding a shard that exists changes
// nothing, so that a large list can be sent again after an interruption. [Facts.Shards] is the number of new shards.
type ChangeShards struct {
	Group       string
	Add, Remove []string
	// Park stops these shards until a [ResumeGroup] names them. It cannot be combined with the other lists.
	Park []string
	// SeenIndex guards the shards to remove or to park; see checkUnchanged.
	SeenIndex uint64
}

func (m *ChangeShards) apply(s *State, x entryContext) Verdict {
	group, v := s.groupNamed(m.Group)
	switch {
	case !v.OK():
		return v
	case len(m.Park) > 0:
		return m.park(s, group, x)
	case group.Group.Kind != GroupNamed:
		return s.rejectNamedShards(group)
	case len(m.Add)+len(m.Remove) == 0:
		return malformed("no shard is named")
	}
	if v := checkShardNames(m.Add, m.Remove); !v.OK() {
		return v
	}
	removed, v := s.shardsNamed(group, m.Remove)
	if !v.OK() {
		return v
	}
	if v := s.checkShardsUnchanged(group, removed, m.SeenIndex); !v.OK() {
		return v
	}
	added := slices.DeleteFunc(slices.Clone(m.Add), func(name string) bool {
		_, exists := s.TableNamed(group, "", name)
		return exists
	})
	if v := s.RoomForShards(len(added)); !v.OK() {
		return v
	}
	for _, t := range removed {
		s.startDrop(t, x)
	}
	for _, name := range added {
		s.addShard(group, name, x)
	}
	return accepted(shardCountFacts(group, len(added)))
}

func (d *data) rejectNamedShards(group Changefeed) Verdict {
	if !d.suggestsResizing() {
		return hasFixedCount(group)
	}
	return malformed("group " + group.Name + " has a count, not named shards; change that with: weir group resize " + group.Name + " --shards N")
}

func (m *ChangeShards) park(s *State, group Changefeed, x entryContext) Verdict {
	if v := s.RequireLevel(Level7); !v.OK() {
		return v
	}
	if len(m.Add)+len(m.Remove) > 0 {
		return malformed("a request cannot both park shards and add or remove some; send two requests")
	}
	if v := checkShardNames(m.Park); !v.OK() {
		return v
	}
	shards, v := s.shardsNamed(group, m.Park)
	if !v.OK() {
		return v
	}
	if v := s.checkShardsUnchanged(group, shards, m.SeenIndex); !v.OK() {
		return v
	}
	for _, t := range shards {
		s.parkOnRequest(t, x)
	}
	return accepted(shardCountFacts(group, 0))
}

// UpdateGroup replaces the placement rules of a group, which may be running, its limits, and its protection.
type UpdateGroup struct {
	Name         string
	Placement    PlacementRules
	MaxPerWorker uint32
	Protected    bool
	Tolerance    Tolerance
	// ClearAction clears the record of each action that no live worker has, so that barriers complete without it.
	ClearAction bool
	// Interval replaces the group's if it is set.
	Interval CheckpointInterval
}

func (m *UpdateGroup) apply(s *State, _ entryContext) Verdict {
	if v := s.checkGroupRules(m.Placement, m.MaxPerWorker, m.Protected, m.Tolerance); !v.OK() {
		return v
	}
	if v := s.checkInterval(m.Interval); !v.OK() {
		return v
	}
	if m.ClearAction {
		if v := s.checkActionRemoved(m.Name); !v.OK() {
			return v
		}
	}
	group, v := s.groupNamed(m.Name)
	if v.OK() {
		if m.ClearAction {
			group.HasAction, group.Checkpoints.HasAction = s.actionsOfWorkers(m.Name)
		}
		s.changeInterval(&group, m.Interval)
		group.Placement, group.MaxPerWorker, group.Protected, group.Tolerance = m.Placement, m.MaxPerWorker, m.Protected, m.Tolerance
		s.setChangefeed(group)
	}
	return v
}

// RemoveGroup removes a group and its shards. The name is released when the last shard has stopped.
type RemoveGroup struct{ Name string }

func (m *RemoveGroup) apply(s *State, x entryContext) Verdict {
	group, v := s.groupNamed(m.Name)
	if group.Protected {
		return rejected(GroupProtected, feedFacts(group))
	}
	if v.OK() {
		s.startRemoval(group, x)
	}
	return v
}
