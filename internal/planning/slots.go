package planning

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/slotname"
)

// SlotTask creates the slot for an unresolved request. Its result holds the changefeed's start position.
func SlotTask(cluster string, r *weirv1.CreateChangefeedRequest) *weirv1.Task {
	return &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_CREATE_SLOT, Source: r.GetSource(), Slot: slotname.Of(cluster, r.GetName()), StartMode: r.GetStartMode(),
	}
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
