package sinktest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
)

// randomLogs replays random logs with ownership changes and compares the replica with the model, column by column. The logs
// create, rename, drop and recreate tables and columns, change types, truncate, and update single and composite keys,
// several per transaction. Values include arrays, JSON, Unicode, NULLs and floats.
func randomLogs(t *testing.T, p *Fixture) {
	// Regression: changing a boolean column to text turned NULL into 'false'.
	t.Run("null through a change of type", func(t *testing.T) {
		replayRandom(t, p.Fresh(t), rand.New(rand.NewPCG(1797496991937675639, 0)))
	})
	seed, logs := Seed(t), 2
	if n, err := strconv.Atoi(os.Getenv("LOGS")); err == nil {
		logs = n
	}
	for i := range logs {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			each := seed + uint64(i)
			t.Logf("seed %d; rerun it alone with SEED=%d LOGS=1", each, each)
			replayRandom(t, p.Fresh(t), rand.New(rand.NewPCG(each, 0)))
		})
	}
}

func replayRandom(t *testing.T, p *Fixture, random *rand.Rand) {
	t.Helper()
	u := &upstream{random: random}
	for range 60 {
		u.transaction()
	}
	path := filepath.Join(t.TempDir(), "log.ndjson")
	require.NoError(t, os.WriteFile(path, []byte(u.log.String()), 0o600))
	s := newShop(t, p, path)
	s.random = random
	s.replay()
	for _, table := range u.tables {
		name := dispatcher.TableName(table.name)
		columns, want := table.want(p)
		quoted := make([]string, len(columns))
		for i := range columns {
			quoted[i] = p.Quote(columns[i])
		}
		got := p.Query(t, "SELECT "+strings.Join(quoted, ", ")+" FROM "+p.Table(name))
		slices.Sort(want)
		slices.Sort(got)
		require.Equal(t, want, got, "%s", table.name)
		have := p.Columns(t, name)
		for i := range have {
			have[i] = strings.TrimSuffix(have[i], " key")
		}
		require.ElementsMatch(t, columns, have, "%s", table.name)
	}
	require.Equal(t, []string{strconv.Itoa(len(u.tables))}, p.Query(t, "SELECT count(*) FROM weir_tables"))
}
