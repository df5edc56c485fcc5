package wal2json

import "github.com/weir-project/weir/dispatcher/internal/changelog"

// Reason codes of this source, used in [dispatcher.StopError].
const (
	// ReasonInvalidSource: the URI cannot be used.
	ReasonInvalidSource = "INVALID_SOURCE"
	// ReasonMalformed: a line is corrupt, truncated or out of order.
	ReasonMalformed = changelog.ReasonMalformed
	// ReasonChanged: a followed file was truncated, replaced or removed.
	ReasonChanged = "LOG_CHANGED"
	// ReasonNoPrimaryKey: a row has no usable primary key.
	ReasonNoPrimaryKey = changelog.ReasonNoPrimaryKey
	// ReasonBadKey: a primary key value cannot be encoded.
	ReasonBadKey = changelog.ReasonBadKey
	// ReasonKeyChange: a key was changed by a line that does not carry the whole row.
	ReasonKeyChange = changelog.ReasonKeyChange
	// ReasonDDL: a logged schema change cannot be assigned a position.
	ReasonDDL = changelog.ReasonDDL
	// ReasonUnknownTable: the log has no row of the table.
	ReasonUnknownTable = "UNKNOWN_TABLE"
	// ReasonTooFewKeys: the table has too few keys for the requested number of spans.
	ReasonTooFewKeys = "TOO_FEW_KEYS"
)
