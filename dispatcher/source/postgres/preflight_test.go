//go:build full

package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/jepsen/database"
)

func TestPreflightKeepsRoomForOtherChangefeedsAndABackup(t *testing.T) {
	server, err := database.StartWith(t.Context(), database.Logical,
		database.Options{Args: []string{"-c", "max_replication_slots=10", "-c", "max_wal_senders=8"}})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	d, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	s := serverAt(t, d)
	s.begin() // a paused changefeed, which holds only its anchor
	s.exec("SELECT pg_create_physical_replication_slot('standby')")
	paused := Consumer{Slot: SlotName("cluster", "feed"), Source: "postgres://weir@alias/app", Streams: 3}
	creating := Consumer{Slot: SlotName("cluster", "creating"), Source: s.uri, Streams: 1}
	elsewhere := Consumer{Slot: SlotName("cluster", "elsewhere"), Source: "postgres://weir@other/app", Streams: 9}

	for i, c := range []struct {
		streams int
		others  []Consumer
		want    string
	}{
		{3, []Consumer{paused, elsewhere}, ""},
		{4, []Consumer{paused}, "max_replication_slots = 11 max_wal_senders = 9"},
		{2, []Consumer{paused, creating}, "max_replication_slots = 11"},
		{5, nil, ""}, // the anchor belongs to another cluster, which needs at least one stream
		{6, nil, "max_replication_slots = 11 max_wal_senders = 9"},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			found, err := Preflight(t.Context(), s.uri, &Needs{Slot: SlotName("cluster", "new"), Streams: c.streams, Others: c.others})
			require.NoError(t, err)
			var settings []string
			for _, p := range found.Server {
				if !p.Warning {
					var name string
					var value int
					_, err := fmt.Sscanf(p.Remedy, "run ALTER SYSTEM SET %s = %d", &name, &value)
					require.NoError(t, err, p.Detail+"; "+p.Remedy)
					settings = append(settings, fmt.Sprint(name, " = ", value))
				}
			}
			require.Equal(t, c.want, strings.Join(settings, " "))
		})
	}
}

func TestPreflightRejectsAServerThatWouldTakeWeirForAStandby(t *testing.T) {
	server, err := database.StartWith(t.Context(), database.Logical, database.Options{Args: []string{"-c", "synchronous_commit=local"}})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	d, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	s := serverAt(t, d)
	for names, want := range map[string]bool{`*`: true, `ANY 1 (db2,"*")`: true, `FIRST 1 (db2, "db*")`: false} {
		s.exec("ALTER SYSTEM SET synchronous_standby_names = "+literal(names), "SELECT pg_reload_conf()")
		require.Eventually(t, func() bool { return s.value("SHOW synchronous_standby_names") == names }, 20*time.Second, 5*time.Millisecond)
		found, err := Preflight(t.Context(), s.uri, &Needs{Slot: SlotName("cluster", "new")})
		require.NoError(t, err)
		require.Equal(t, want, slices.ContainsFunc(found.Server, func(p preflight.Problem) bool { return !p.Warning }), names)
	}
}
