// Package sinktest is the conformance suite for SQL sinks. It covers the [dispatcher.SpanWriter] contract, schema changes,
// and the replication of whole change logs. Only tests may import it.
//
// A sink's tests call [All] with a [Fixture], which creates an empty database, queries it and formats its values.
package sinktest
