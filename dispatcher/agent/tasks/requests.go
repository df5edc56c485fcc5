package tasks

import "github.com/weir-project/weir/api/weirv1"

// LeftoversTask lists what a changefeed has written to a sink.
func LeftoversTask(cluster, changefeed, sink string) *weirv1.Task {
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_LEFTOVERS, Sink: sink, Cluster: cluster, Changefeed: changefeed}
}

// CleanTask deletes a changefeed's metadata at a sink. No changefeed may have the name.
func CleanTask(cluster, changefeed, sink string) *weirv1.Task {
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CLEAN_SINK, Sink: sink, Cluster: cluster, Changefeed: changefeed}
}

// DropTask drops a slot.
func DropTask(source, slot string) *weirv1.Task {
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_DROP_SLOT, Source: source, Slot: slot}
}
