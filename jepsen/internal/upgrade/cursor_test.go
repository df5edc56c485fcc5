//go:build full

package upgrade

import (
	"context"
	"fmt"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// cursorLevel is the feature level of the first release with cursors, and with the fence's functions for PostgreSQL.
	cursorLevel = 6
	// originLevel is that of the first release with the origins of cursors, and with version 2 of those functions.
	originLevel = 7
)

// addEvents appends an event for each key whose remainder modulo archivedCount is below shards.
func (g *group) addEvents(shards int) {
	for _, db := range g.pools {
		for k := range keyCount {
			if k%archivedCount < shards {
				execute(g.c.t, db, fmt.Sprintf("INSERT INTO key_events SELECT COALESCE(MAX(id), 0) + 1, %d, 0 FROM key_events", k))
			}
		}
	}
}

// verifyEvents waits until every event is handled, and checks that none was handled twice. A shard takes its events in order, so
// one that has begun too early has repeated the old events by the time that it handles a new one.
func (g *group) verifyEvents() {
	for name, db := range g.pools {
		g.c.eventually(func(_ context.Context, t *assert.CollectT) {
			require.Equal(t, "0", value(t, db, "SELECT count(*) FROM key_events WHERE handled = 0"), "unhandled events in %s", name)
		})
		require.Equal(g.c.t, "1", value(g.c.t, db, "SELECT max(handled) FROM key_events"), "an event in %s was handled again", name)
	}
}

// requireReleasedCursors checks what the release has stored, before a current worker can add to it. All shards have a row, but
// shards 2 and 3 have had no event since the split, so their positions are only in the rows of their predecessors.
func (g *group) requireReleasedCursors() {
	const rows = "SELECT count(*) FROM weir_shard_cursor WHERE "
	for name, db := range g.pools {
		require.Equal(g.c.t, "6", value(g.c.t, db, rows+"shard_count IN (2, 4)"), name)
		require.Equal(g.c.t, "4", value(g.c.t, db, rows+"shard IN ('0', '1') AND last_sequence > 0 AND last_id > 0"), name)
		require.Equal(g.c.t, "2", value(g.c.t, db, rows+"shard_count > 0 AND last_sequence = 0 AND last_id = 0"), name)
		require.Equal(g.c.t, g.level >= originLevel, value(g.c.t, db, rows+"shard_count = -1") != "0", "origins in %s", name)
	}
	if db, installed := g.pools[postgresSink().name]; installed {
		const functions = `SELECT string_agg(oid::regprocedure::text, ' ' ORDER BY proname) FROM pg_proc WHERE proname LIKE 'weir\_shard%'`
		want := "weir_shard_exclude()"
		if g.level <= originLevel { // later releases no longer install version 1
			want += " weir_shard_hold(text,text,bigint,text)"
		}
		if g.level >= originLevel {
			want += " weir_shard_hold_v2(text,text,bigint,text)"
		}
		require.Equal(g.c.t, want, value(g.c.t, db, functions))
		require.Equal(g.c.t, "A", value(g.c.t, db, "SELECT tgenabled::text FROM pg_trigger WHERE tgname = 'weir_shard_exclude'"))
	}
}
