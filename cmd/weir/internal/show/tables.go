package show

import (
	"cmp"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
)

// TableOf is a table of a changefeed.
type TableOf struct {
	ID          int64  `json:"id"`
	Changefeed  string `json:"changefeed"`
	Table       string `json:"table"`
	Dropping    bool   `json:"dropping"`
	CreatedAt   uint64 `json:"created_at"`
	Dispatchers uint32 `json:"dispatchers"`
	// State is unknown, and LagMS is -1, if the server reports no status: it is a follower.
	State         string   `json:"state"`
	Reason        string   `json:"reason"`
	Cause         string   `json:"cause"`
	LagMS         int64    `json:"lag_ms"`
	RowsPerSecond *uint64  `json:"rows_per_second,omitempty"`
	Nodes         []string `json:"nodes"`
	Copy          *Copy    `json:"copy,omitempty"`
}

// TableRow converts an API table.
func TableRow(t *weirv1.Table) TableOf {
	s := cmp.Or(t.GetStatus(), &weirv1.TableStatus{LagMs: -1})
	row := TableOf{
		ID: t.GetId(), Changefeed: t.GetChangefeed(), Table: Table(t.GetSchema(), t.GetName()), Dropping: t.GetDropping(),
		CreatedAt: t.GetCreatedAt(), Dispatchers: t.GetDispatchers(),
		State: cmp.Or(s.GetState(), textIf(t.GetDropping(), "dropping"), "unknown"), Reason: s.GetReason(), Cause: s.GetCause(),
		LagMS: s.GetLagMs(), Nodes: append([]string{}, s.GetNodes()...), RowsPerSecond: s.RowsPerSecond,
	}
	if row.State == "copying" {
		row.Copy = &Copy{Table: row.Table, Rows: s.GetCopiedRows(), Total: s.GetCopyTotal(), ETAMS: s.GetCopyEtaMs()}
	}
	return row
}

// Remark is the progress of the table's copy, or else the reason for its state.
func (t *TableOf) Remark() string {
	if t.Copy != nil {
		return t.Copy.Summary()
	}
	return t.Reason
}

// Rate formats rows per second, or returns "" if they have not been measured.
func Rate(rows *uint64) string {
	if rows == nil {
		return ""
	}
	return strconv.FormatUint(*rows, 10)
}
