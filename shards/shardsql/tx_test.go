//go:build full

package shardsql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
	"github.com/weir-project/weir/shards/shardstest"
)

func TestStaleOwnerIsRejectedEvenAfterTheGroupWasCreatedAgain(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		next, depose := r.worker("old", 2)
		claimed, unclaimed := next(), next()
		require.NoError(t, r.write(r.db, claimed))
		depose()
		r.removeGroup()
		next, _ = r.worker("new", 2)
		require.NoError(t, r.write(r.db, next()))
		require.NoError(t, r.write(r.db, next()))
		for _, stale := range []*shards.Shard{claimed, unclaimed} {
			require.NoError(t, stale.Check())
			require.ErrorContains(t, r.write(r.db, stale), "FENCED")
			require.ErrorIs(t, stale.Check(), shards.ErrNotOwner)
		}
		require.Equal(t, 3, r.writes())
	})
}

// There are as many blocked claims as the successor has connections.
func TestOwnerPausedInATransactionCannotCommitAfterItsSuccessor(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		count, sqlite := 2, r.dialect.Name == "sqlite"
		if sqlite {
			count = 1
		}
		next, depose := r.worker("old", count)
		paused, resume := context.WithCancel(t.Context())
		defer resume()
		results := make(chan error, count)
		for range count {
			s, db := next(), r.pool(2)
			go func() {
				results <- shardsql.Tx(t.Context(), db, s, func(tx *sql.Tx) error {
					results <- insert(tx, s)
					<-paused.Done()
					return nil
				})
			}()
			require.NoError(t, <-results)
		}
		depose()
		next, _ = r.worker("new", count)
		var successors sync.WaitGroup
		for range count {
			s := next()
			successors.Go(func() {
				assert.NoError(t, r.write(r.db, s)) //nolint:testifylint // not the test's goroutine
				assert.Equal(t, sqlite, paused.Err() != nil, "only SQLite has to wait for the old owner")
			})
		}
		if sqlite {
			time.AfterFunc(200*time.Millisecond, resume)
		}
		successors.Wait()
		resume()
		for range count {
			require.Equal(t, sqlite, <-results == nil)
		}
		require.Equal(t, 2, r.writes())
	})
}

func TestManyShardsStartAtOnceOnAnEmptyDatabase(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		names := []string{"acme", "Acme", "ACME", "acmé", "😀", "😁", `\'; ? $1 ${own} weir_fence`, strings.Repeat("x", 128)}
		for len(names) < 64 {
			names = append(names, fmt.Sprint("tenant ", len(names)))
		}
		r.CreateGroup("g", names...)
		next, _ := r.worker("w", 0)
		pools := []*sql.DB{r.db, r.pool(4)}
		var writers sync.WaitGroup
		for i := range names {
			s := next()
			for range 2 {
				writers.Go(func() { assert.NoError(t, r.write(pools[i%2], s)) })
			}
		}
		writers.Wait()
		require.Equal(t, 128, r.writes())
		require.Equal(t, 64, r.number("SELECT count(*) FROM weir_shard_fence WHERE table_name NOT LIKE '%:%'"))
		if r.dialect.Name == "mysql" {
			require.Equal(t, 1, r.number("SELECT @@SESSION.wait_timeout = @@GLOBAL.wait_timeout"))
		}
	})
}

func TestOnlyASuccessfulFunctionCommits(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 1)
		s := next()
		insertThen := func(ctx context.Context, then func() error) error {
			return shardsql.Tx(ctx, r.db, s, func(tx *sql.Tx) error { return errors.Join(insert(tx, s), then()) })
		}
		require.ErrorIs(t, insertThen(t.Context(), func() error { return assert.AnError }), assert.AnError)
		require.Panics(t, func() { _ = insertThen(t.Context(), func() error { panic("boom") }) })
		require.Zero(t, r.db.Stats().InUse)
		require.Zero(t, r.writes())

		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, insertThen(ctx, func() error {
			cancel()
			return nil
		}), "finished work commits during a planned stop")
		require.ErrorIs(t, insertThen(t.Context(), func() error {
			r.endIncarnation("w")
			require.Eventually(t, func() bool { return s.Check() != nil }, time.Minute, time.Millisecond)
			return nil
		}), shards.ErrNotOwner)
		require.Equal(t, 1, r.writes())
	})
}

func TestRowsFromOtherHistories(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		next, _ := r.worker("w", 3)
		edit := func(s *shards.Shard, set string) {
			require.NoError(t, r.write(r.db, s))
			r.exec("UPDATE weir_shard_fence SET " + set + " WHERE table_name = 'g/" + s.Name() + "'")
		}
		behind, ahead, foreign := next(), next(), next()

		edit(behind, "epoch = epoch - 1000000000000") // a token from before a restore of the cluster
		require.ErrorContains(t, r.write(r.db, behind), "SHARD_CLAIM_LOST")
		require.NoError(t, r.write(r.db, next()))

		edit(ahead, "epoch = epoch + 1000")
		require.ErrorContains(t, r.write(r.db, ahead), "FENCED")
		require.Eventually(t, func() bool {
			list, _ := weirv1.NewGroupsClient(r.Client()).ListShards(t.Context(), &weirv1.ListShardsRequest{Group: "g"})
			return strings.Contains(list.String(), "CLUSTER_ROLLED_BACK")
		}, time.Minute, 10*time.Millisecond)

		edit(foreign, "cluster = 'other', epoch = epoch + 1000000000000")
		require.ErrorContains(t, r.write(r.db, foreign), "SHARD_CLAIMED_BY_OTHER")
		other := &rig{Cluster: shardstest.New(t), t: t}
		next, _ = other.worker("w", 2)
		first, second := next(), next()
		err := r.write(r.db, first)
		require.ErrorContains(t, err, "SHARD_CLAIMED_BY_OTHER")
		_, remedy, _ := strings.Cut(err.Error(), "run: ")
		r.exec(remedy)
		require.NoError(t, r.write(r.db, second))
		require.Equal(t, 5, r.writes())
	})
}

func TestSinkInTheSameDatabaseIsIndependent(t *testing.T) {
	eachDatabase(t, func(t *testing.T, r *rig) {
		allow := func() error { return nil }
		config := sqltoken.Config{DB: r.db, Dialect: r.dialect, Table: "g/0", Owner: sqltoken.Owner{Cluster: "c", Changefeed: "g"}}
		sink, err := sqltoken.New(config)
		require.NoError(t, err)
		_, err = sink.Claim(t.Context(), sqltoken.Token{Epoch: 1}, sqltoken.Position{}, allow)
		require.NoError(t, err)
		next, _ := r.worker("w", 1)
		s := next()
		require.NoError(t, r.write(r.db, s))
		require.NoError(t, sink.Guarded(t.Context(), allow, func(context.Context, sqltoken.Tx) (sqltoken.Effect, error) {
			return sqltoken.Effect{Release: true}, nil
		}))
		r.exec("DROP TABLE weir_fence")
		require.NoError(t, r.write(r.db, s))
	})
}
