// Package changefeed has the commands for replication: weir changefeed, table, source, sink and barrier.
package changefeed
