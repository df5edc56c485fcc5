// Package show formats weir.v1 messages as JSON rows and text tables. It does not depend on flags, connections or scheduling
// rules.
//
// JSON field names and meanings are stable. Epochs, operator ids and incarnations are strings GENERATION.SEQUENCE, and
// positions are strings TS or TS/STAGE. A number such as OpenedAt or StuckAt is the index of the log entry at which that
// happened, or 0.
package show
