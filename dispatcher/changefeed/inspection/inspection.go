// Package inspection holds what the leader and the agents exchange about a changefeed's objects at its PostgreSQL source:
// the replication slot, the publication and the event triggers. The leader requests an inspection every few seconds, an
// agent makes it, and package health turns the report into health, concerns and metrics.
package inspection

import (
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// Reason codes of findings. A finding that a dispatcher would also fail with has that failure's code.
const (
	// ReasonSlotLost means that the source no longer has the WAL that the changefeed needs.
	ReasonSlotLost = "SLOT_LOST"
	// ReasonPublicationLost means that the publication was dropped, or withholds changes of all tables.
	ReasonPublicationLost = "PUBLICATION_LOST"
	// ReasonDiverged means that the source's history is not the one that the changefeed has been reading.
	ReasonDiverged = "SOURCE_DIVERGED"
	// ReasonBeyondWAL means that the source's WAL ends before the changefeed's position.
	ReasonBeyondWAL = "START_BEYOND_WAL"
	// ReasonUnverifiedChange means that the changefeed has reached a schema change that may be forged.
	ReasonUnverifiedChange = "SCHEMA_CHANGE_UNVERIFIED"
	// ReasonPublicationAltered means that the publication withholds changes of some tables.
	ReasonPublicationAltered = "PUBLICATION_ALTERED"
	// ReasonSlotAtRisk means that the slot has used most of max_slot_wal_keep_size.
	ReasonSlotAtRisk = "SLOT_AT_RISK"
	// ReasonWALRetained means that the slot retains more than max_wal_size, and nothing limits it.
	ReasonWALRetained = "WAL_RETAINED"
	// ReasonNotInspected means that no agent has inspected the source recently.
	ReasonNotInspected = "SOURCE_NOT_INSPECTED"
)

// Reason codes of reconciliations.
const (
	// ReasonNotReplicated means that a table is or may be selected, and is not in the changefeed.
	ReasonNotReplicated = "TABLE_NOT_REPLICATED"
	// ReasonUnknownTable means that the source no longer has a table of the changefeed.
	ReasonUnknownTable = "UNKNOWN_TABLE"
	// ReasonLeftOver means that the sink shows rows of a table that the source no longer has there.
	ReasonLeftOver = "REPLICA_LEFT_OVER"
	// ReasonDiffers means that a replica has wrong rows.
	ReasonDiffers = "REPLICA_DIFFERS"
	// ReasonUnverified means that someone else has replaced or rewritten a replica, and its rows have yet to be found equal.
	ReasonUnverified = "REPLICA_UNVERIFIED"
	// ReasonNotReconciled means that the changefeed's tables could not be compared with the catalogs for some time.
	ReasonNotReconciled = "TABLES_NOT_RECONCILED"
)

// NeedsNewCopy reports whether a reason code means that the changefeed has missed changes, so that resuming cannot help.
func NeedsNewCopy(reason string) bool {
	return slices.Contains([]string{ReasonSlotLost, ReasonPublicationLost, ReasonDiverged, ReasonBeyondWAL, ReasonUnverifiedChange}, reason)
}

// NewCopyStep is the next step for the reason codes of [NeedsNewCopy].
const NewCopyStep = "Pause the changefeed if it is running, and resume it with --recopy, which copies all tables again."

// Request describes one changefeed to the agent that inspects its source.
type Request struct {
	// Source is the changefeed's own URI. Its options say which objects the changefeed needs.
	Source, Slot string
	Running      bool
	Watermark    fsm.Position
	// Streaming lists the tables that must be in the publication: those that are neither awaiting a copy nor skipped.
	Streaming []fsm.TableRef
	// KnownAnchor is the slot's position from an earlier inspection, which was read before Watermark was, or 0. If it is
	// beyond Watermark, someone else has advanced the slot. The slot's current position would not prove that, because the
	// trigger may have advanced it to a newer watermark since the request was made.
	KnownAnchor uint64
	// Idle means that the watermark has not moved since the previous inspection.
	Idle bool
}

// SlotMissing is the WALStatus of a slot that does not exist.
const SlotMissing = "missing"

// Report is the result for one changefeed.
type Report struct {
	Slot string
	// WALStatus is PostgreSQL's wal_status, or SlotMissing.
	WALStatus string
	// Anchor is the slot's confirmed_flush_lsn.
	Anchor        uint64
	RetainedBytes int64
	// SafeBytes is PostgreSQL's safe_wal_size: how much more WAL can be written before the slot may be invalidated. It is nil
	// if there is no limit, or if the slot is already lost.
	SafeBytes *int64
	// Findings has the most important one first.
	Findings []concern.Concern
}
