// Package show formats weir.v1 messages as JSON rows and text tables. It does not depend on flags, connections or scheduling
// rules.
//
// JSON field names and meanings are stable. Epochs, operator ids and incarnations are strings GENERATION.SEQUENCE; positions
// are strings TS or TS/STAGE.
package show
