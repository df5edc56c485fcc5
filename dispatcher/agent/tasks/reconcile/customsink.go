package reconcile

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
)

// No agent can read a custom sink, and Weir cannot replace its rows. Whatever would have another replica verified or copied therefore
// has the table marked in the cluster's state, until the user copies it or accepts it as it is. The leader stores the mark before the
// stamp that forgets the evidence.
//
// A custom sink does not record which incarnation of the source's server it has followed. The stamp does so instead, in place of the
// replica's file.

// markUnverifiable reports a doubt about a table of a custom sink.
func (t *tableCheck) markUnverifiable(detail string) {
	if !t.differs {
		t.difference(weirv1.CatalogAction_CATALOG_ACTION_MARK, inspection.ReasonUnverified, detail).Certain = true
	}
}

// checkIncarnation doubts a table unless the server has only been restarted cleanly or promoted since the last reconciliation.
func (t *tableCheck) checkIncarnation() {
	var unbroken []uint32
	for _, started := range t.source.Incarnations {
		unbroken = append(unbroken, uint32(catalog.Hash(started)))
	}
	if len(unbroken) == 0 {
		return
	}
	followed := t.stamp.GetReplicaFile()
	broken := !slices.Contains(unbroken, followed)
	if followed == 0 {
		broken = max(t.task.GetStart().GetTs(), t.known.GetStart().GetTs()) < t.source.Recovery
	}
	if broken {
		t.markUnverifiable(recoveredCause)
	}
	t.stamp.ReplicaFile = unbroken[len(unbroken)-1]
}
