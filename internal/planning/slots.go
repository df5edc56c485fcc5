package planning

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/position"
)

// SlotTask creates the slot for a request, given before and after [Resolve]. Its result holds the changefeed's start
// position.
func SlotTask(cluster string, r, resolved *weirv1.CreateChangefeedRequest) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_CREATE_SLOT, Source: resolved.GetSource(), Slot: slotname.Of(cluster, r.GetName()),
		Tables: resolved.GetTables(), StartMode: r.GetStartMode(), ExistingRows: r.GetExistingRows(), Pgoutput: BuiltInSink(r.GetSink()),
	}
	if task.GetPgoutput() && r.GetExistingRows() != 0 {
		task.Sink, task.Cluster = r.GetSink(), cluster
	}
	return task
}

// PrepareTask publishes the tables of a request, given before and after [Resolve]. If its result has a start position,
// that replaces the planned one. It is nil for a plain copy, which publishes its table itself, and for a changefeed that
// cannot read pgoutput.
func PrepareTask(target Target, r, resolved *weirv1.AddTablesRequest) *weirv1.Task {
	task := &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_PREPARE_TABLES, Source: target.Source, Slot: slotname.Of(target.Cluster, target.Changefeed),
		Tables: resolved.GetTables(), Start: r.GetStart(), StartMode: startMode(r), ExistingRows: r.GetExistingRows(),
	}
	if !fsm.HasSlot(target.Source) || !BuiltInSink(target.Sink) || (Copies(task) && r.GetExistingRows() == 0) {
		return nil
	}
	if !position.IsZero(r.GetStart()) || r.GetExistingRows() != 0 {
		task.Sink, task.Cluster, task.Changefeed = target.Sink, target.Cluster, target.Changefeed
	}
	return task
}

// DropTask drops a slot.
func DropTask(source, slot string) *weirv1.Task {
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_DROP_SLOT, Source: source, Slot: slot}
}

// Classify sets the owner and state of slots. The changefeeds must have been listed after the slots, or the slot of a
// new changefeed would count as leaked.
func Classify(cluster string, changefeeds []string, slots ...*weirv1.Slot) {
	owners := make(map[string]string, len(changefeeds))
	for _, name := range changefeeds {
		owners[slotname.Of(cluster, name)] = name
	}
	for _, s := range slots {
		switch name := s.GetName(); {
		case s.GetState() == weirv1.SlotState_SLOT_STATE_READING || owners[slotname.Original(name)] != "":
			s.State, s.Changefeed = weirv1.SlotState_SLOT_STATE_READING, owners[slotname.Original(name)]
		case owners[name] != "":
			s.State, s.Changefeed = weirv1.SlotState_SLOT_STATE_ANCHOR, owners[name]
		case slotname.InCluster(name, cluster):
			s.State = weirv1.SlotState_SLOT_STATE_LEAKED
		default:
			s.State = weirv1.SlotState_SLOT_STATE_OTHER_CLUSTER
		}
	}
}
