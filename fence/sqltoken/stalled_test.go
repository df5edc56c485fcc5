//go:build full

package sqltoken

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	server "github.com/weir-project/weir/jepsen/database"
)

// during runs a function while the owner is stalled in a write transaction, and returns the write's error.
func (d *database) during(owner *Guard, what func()) error {
	return owner.Guarded(context.Background(), always, func(ctx context.Context, tx Tx) (Effect, error) {
		if err := d.row(ctx, tx, "a", owner.Token()); err != nil {
			return Effect{}, err
		}
		what()
		return Effect{Resume: &Position{TS: 1 << 40}}, nil
	})
}

// unlimited returns a configuration without session timeouts.
func (d *database) unlimited() Config {
	cfg := d.config()
	cfg.DB = d.open(d.at, 0)
	return cfg
}

// The owner stalls in a transaction that has no timeout. The successor terminates that session, claims and writes; the
// owner's write fails when it resumes.
func TestHazard_StalledOwnerIsOvertaken(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		owner, cfg := d.make(d.unlimited()), d.config()
		var ended []int64
		cfg.OnEnded = func(session int64) { ended = append(ended, session) }
		successor := d.make(cfg)
		claimed(t, owner, 1, Position{})
		require.NoError(t, d.put(owner, "a", 5))
		err := d.during(owner, func() {
			require.Equal(t, pos(5), claimed(t, successor, 2, Position{}))
			require.NoError(t, d.put(successor, "a", 6))
		})
		require.Error(t, err)
		require.Len(t, slices.Compact(ended), 1) // a busy server may be asked twice
		require.Equal(t, "[,) 2#1 @6", d.fences())
		require.Equal(t, 1, d.number("SELECT count(*) FROM data WHERE writer = '2#1'"))
		refusedAsStale(t, d.put(owner, "a", 7))
	})
}

// No claim terminates the session, but its timeouts do.
func TestHazard_ServerEndsAStalledTransaction(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		owner, cfg := d.guard("", ""), d.config()
		cfg.Lease = 0
		successor := d.make(cfg)
		claimed(t, owner, 1, Position{})
		require.Error(t, d.during(owner, func() {
			require.Eventually(t, func() bool {
				_, err := successor.Claim(t.Context(), Token{2, 1}, Position{}, always)
				return err == nil
			}, time.Minute, time.Millisecond)
		}))
	})
}

// A batch is stuck in a proxy with its transaction open when its owner reconnects.
func TestHazard_OwnLateWriteIsOvertaken(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		late, now := d.make(d.unlimited()), d.guard("", "")
		claimed(t, late, 7, Position{})
		require.Error(t, d.during(late, func() {
			_, err := now.Claim(t.Context(), Token{7, 2}, Position{}, always)
			require.NoError(t, err)
			require.NoError(t, d.put(now, "a", 4))
		}))
		require.Equal(t, 1, d.number("SELECT count(*) FROM data WHERE writer = '7#2'"), "the newer value stays")
	})
}

// The cleanup of a moved dispatcher arrives late or stalls halfway. The next owner's rows and progress must survive.
func TestField_B55_FormerOwnerCleansUp(t *testing.T) {
	cleanUp := func(g *Guard, halfway func()) error {
		return g.Guarded(context.Background(), always, func(ctx context.Context, tx Tx) (Effect, error) {
			_, err := tx.ExecContext(ctx, "DELETE FROM data")
			halfway()
			return Effect{Release: true}, err
		})
	}
	eachProduct(t, func(t *testing.T, p product) {
		d := p.database(t)
		former, next := d.guard("", ""), d.guard("", "")
		claimed(t, former, 1, Position{})
		require.NoError(t, d.put(former, "a", 5))
		takeOver := func() {
			claimed(t, next, 2, Position{})
			require.NoError(t, d.put(next, "a", 6))
		}
		if p.kind == 0 { // SQLite allows only one write transaction
			takeOver()
			refusedAsStale(t, cleanUp(former, func() {}))
		} else {
			require.Error(t, cleanUp(former, takeOver))
			refusedAsStale(t, cleanUp(former, func() {}))
		}
		require.Equal(t, "[,) 2#1 @6", d.fences())
		require.Equal(t, 1, d.number("SELECT count(*) FROM data"))
	})
}

// A stale claim is rejected immediately, even while the current owner has an open transaction.
func TestStaleClaimTerminatesNoSession(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		owner, stray := d.guard("", ""), d.guard("", "m")
		claimed(t, owner, 5, Position{})
		require.NoError(t, d.during(owner, func() {
			_, err := stray.Claim(t.Context(), Token{4, 9}, Position{}, always)
			refusedAsStale(t, err)
		}))
	})
}

// While one span is in a write, its neighbors are claimed, split and written. There are no timeouts, so a claim that blocked
// on the write would terminate it.
func TestClaimsAndWritesLeaveSiblingsAlone(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		cfg := d.unlimited()
		cfg.Range = Range{"g", "m"}
		middle := d.make(cfg)
		claimed(t, d.guard("", ""), 1, Position{})
		claimed(t, middle, 2, Position{})
		require.NoError(t, d.during(middle, func() {
			for epoch, span := range []Range{{"", "c"}, {"c", "g"}, {"m", ""}, {"m", "q"}, {"q", ""}} {
				g := d.guard(span.Start, span.End)
				claimed(t, g, uint64(3+epoch), Position{})
				require.NoError(t, d.put(g, "of "+span.Start, 9))
			}
		}))
	})
}

// TestKeyShareLockLetsAStaleCommitIn is why PostgreSQL's writers read their row FOR SHARE: an update of the token waits
// for that, and does not wait for FOR KEY SHARE.
func TestKeyShareLockLetsAStaleCommitIn(t *testing.T) {
	d := postgres.database(t)
	raise := func() error {
		_, err := d.db.ExecContext(t.Context(), "UPDATE "+FenceTable+" SET epoch = epoch + 1")
		return err
	}
	for lock, letsIn := range map[string]bool{"FOR KEY SHARE": true, "FOR SHARE": false} {
		cfg := d.unlimited()
		cfg.Dialect.ForShare = lock
		owner := d.make(cfg)
		claimed(t, owner, 10, Position{})
		var raised error
		write := owner.Guarded(t.Context(), always, func(ctx context.Context, tx Tx) (Effect, error) {
			raised = raise()
			return Effect{}, d.row(ctx, tx, "a", owner.Token())
		})
		require.NoError(t, write, lock)
		if letsIn {
			require.NoError(t, raised, "the token was raised during the write, which was committed nevertheless")
			require.Equal(t, 11, d.number("SELECT epoch FROM "+FenceTable))
			require.Equal(t, 1, d.number("SELECT count(*) FROM data WHERE writer = '10#1'"))
			_, err := d.db.ExecContext(t.Context(), "DELETE FROM "+FenceTable)
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, raised, "timeout", "it waits")
		}
	}
}

func TestProofPassesAndLeavesNothing(t *testing.T) {
	eachProduct(t, func(t *testing.T, p product) {
		d := p.database(t)
		require.NoError(t, Prove(t.Context(), d.config()))
		if p.kind != 0 {
			require.Zero(t, d.number("SELECT count(*) FROM "+FenceTable))
			require.Zero(t, d.number("SELECT count(*) FROM "+LockTable))
		}
	})
}

// Prove detects ignored locking clauses, missing session timeouts and too small a pool.
func TestProofDetectsBrokenFencing(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		cfg := d.config()
		cfg.Dialect.ForShare, cfg.Dialect.mark = "", ""
		var unfit *UnfitError
		require.ErrorAs(t, Prove(t.Context(), cfg), &unfit)
		require.Contains(t, unfit.Error(), "the stale write was committed")

		require.ErrorContains(t, Prove(t.Context(), d.unlimited()), "Dialect.Connector")

		cfg = d.config()
		small := d.open(d.at, lease)
		small.SetMaxOpenConns(2)
		cfg.DB = small
		require.ErrorContains(t, Prove(t.Context(), cfg), "needs 3")
	})
}

// account creates an account that may read and write all tables, but owns none and may not terminate other sessions.
func (d *database) account(name string) server.Database {
	at := d.at
	at.User, at.Password = name+"_"+d.at.Name, "secret"
	statements := []string{
		"CREATE ROLE %[1]s LOGIN PASSWORD 'secret'",
		"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO %[1]s",
	}
	if d.kind == server.MariaDB {
		statements = []string{"CREATE USER %[1]s IDENTIFIED BY 'secret'", "GRANT SELECT, INSERT, UPDATE, DELETE ON %[2]s.* TO %[1]s"}
	}
	for _, s := range statements {
		if strings.Contains(s, "%[2]s") {
			s = fmt.Sprintf(s, at.User, at.Name)
		} else {
			s = fmt.Sprintf(s, at.User)
		}
		_, err := d.db.ExecContext(context.Background(), s)
		require.NoError(d.t, err)
	}
	return at
}

// The stalled owner used another account, and the successor's may not end its session.
func TestMissingRightsAreNamed(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		owner := d.make(d.unlimited())
		claimed(t, owner, 1, Position{})
		cfg := d.config()
		cfg.DB = d.open(d.account("modest"), lease)
		successor := d.make(cfg)
		require.NoError(t, d.during(owner, func() {
			_, err := successor.Claim(t.Context(), Token{2, 1}, Position{}, always)
			var blocked *BlockedError
			require.ErrorAs(t, err, &blocked)
			require.Contains(t, blocked.Error(),
				"GRANT "+map[string]string{"PostgreSQL": "pg_signal_backend", "MariaDB": "CONNECTION ADMIN"}[p.name])
		}))
		claimed(t, successor, 2, Position{})
		require.NoError(t, d.put(successor, "a", 1<<41), "existing tables need no CREATE privilege")
	})
}

// The server ends a claim's wait before the client learns of that, so the last attempt may find no holder.
func TestOnlyATerminationClearsARefusal(t *testing.T) {
	const protected, ordinary = 1, 2
	statements := map[int64]string{protected: "SELECT * FROM missing", ordinary: "SELECT 1"}
	preempt := func(attempts ...[]int64) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		b := &blocking{
			terminate: func(session int64) string { return statements[session] },
			holders: func(context.Context, *sql.Conn, blockedClaim) ([]int64, error) {
				holders := attempts[0]
				attempts = attempts[1:]
				if len(attempts) == 0 {
					cancel()
				}
				return holders, nil
			},
		}
		return sqlite.database(t).guard("", "").preempt(ctx, b, func() blockedClaim { return blockedClaim{} })
	}
	var blocked *BlockedError
	require.ErrorAs(t, preempt([]int64{protected}, nil, nil), &blocked)
	require.Equal(t, []int64{protected}, blocked.Sessions)
	require.NoError(t, preempt([]int64{protected}, []int64{ordinary}))
}

func TestLimitsHoldOnEverySession(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		query := "SELECT setting FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout') " +
			"ORDER BY name"
		want := []int64{2000, 1800, 2000}
		if p.kind == server.MariaDB {
			query = "SELECT @@innodb_lock_wait_timeout UNION ALL SELECT @@lock_wait_timeout UNION ALL SELECT " +
				"@@idle_transaction_timeout UNION ALL SELECT CAST(@@max_statement_time * 1000 AS INT)"
			want = []int64{2, 2, 2, 2200}
		}
		db := d.open(d.at, 2*time.Second)
		var conns []*sql.Conn
		for range 2 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			conns = append(conns, conn)
			got, err := queryInts(t.Context(), conn, query)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		for _, conn := range conns {
			require.NoError(t, conn.Close())
		}
	})
}

func TestKeysThatAnIndexCannotHold(t *testing.T) {
	eachServer(t, func(t *testing.T, p product) {
		d := p.database(t)
		// Random bytes, since PostgreSQL compresses others.
		key := make([]byte, 2001)
		for i, x := 0, uint32(1); i < len(key); i++ {
			x = x*1664525 + 1013904223
			key[i] = byte(x >> 24)
		}
		owner := Owner{Cluster: "c", Changefeed: "f"}
		claimed(t, d.guardOf(owner, string(key[:2000]), ""), 1, Position{})
		_, err := d.guardOf(owner, string(key), "").Claim(t.Context(), Token{2, 1}, Position{}, always)
		require.ErrorContains(t, err, "more than 2000 bytes")
	})
}
