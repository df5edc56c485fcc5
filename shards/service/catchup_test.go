package service_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

func (w *world) database(schema string) *sql.DB {
	db, err := sql.Open("sqlite", filepath.Join(w.t.TempDir(), "app.db")+"?_pragma=synchronous(off)")
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(w.t.Context(), schema)
	require.NoError(w.t, err)
	return db
}

func (w *world) number(db *sql.DB, query string) (n int) {
	require.NoError(w.t, db.QueryRowContext(w.t.Context(), query).Scan(&n))
	return n
}

func execute(ctx context.Context, db *sql.DB, s *shards.Shard, statement string) error {
	return shardsql.Do(ctx, db, s, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
}

func TestLoadNeedsCatchUp(t *testing.T) {
	_, err := service.New(service.Config[int]{
		Worker: shards.Config{Group: "g", Address: "a:80"},
		Load:   func(context.Context, shards.Assignment) (int, error) { return 0, nil },
	})
	require.ErrorContains(t, err, "CATCH_UP_REQUIRED")
}

func TestARequestCannotWriteOnStateFromBeforeTheClaim(t *testing.T) {
	const read, refused = "SELECT count(*) FROM payouts", "SHARD_STATE_UNFENCED"
	type reader func(context.Context, *sql.DB, *shards.Shard) error
	var (
		fenced reader = func(ctx context.Context, db *sql.DB, s *shards.Shard) error { return execute(ctx, db, s, read) }
		plain  reader = func(ctx context.Context, db *sql.DB, _ *shards.Shard) error {
			_, err := db.ExecContext(ctx, read)
			return err
		}
		none reader = func(ctx context.Context, _ *sql.DB, s *shards.Shard) error { return service.NoCatchUp(ctx, s, "") }
	)
	for name, c := range map[string]struct {
		catchUp, loadKey reader
		refusal          string
	}{
		"a fenced CatchUp":                       {catchUp: fenced, loadKey: plain},
		"a plain CatchUp":                        {catchUp: plain, refusal: refused + ": CatchUp"},
		"state that no owner changes":            {catchUp: none},
		"a fenced load of the key":               {catchUp: none, loadKey: fenced},
		"a plain load of the key":                {catchUp: none, loadKey: plain, refusal: refused + ": Keyed.Load"},
		"a plain CatchUp, whatever claims later": {catchUp: plain, loadKey: fenced, refusal: refused + ": CatchUp"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldOf(t, "http", 1, func(t *testing.T, w *world) {
				db := w.database("CREATE TABLE payouts (amount INT); CREATE TABLE saves (n INT)")
				w.configure = func(config *service.Config[string]) {
					config.CatchUp = func(ctx context.Context, s *shards.Shard, _ string) error { return c.catchUp(ctx, db, s) }
					config.Save = func(ctx context.Context, o *service.Owned[string]) error {
						return execute(ctx, db, o.Shard, "INSERT INTO saves VALUES (1)")
					}
				}
				keyed := &service.Keyed[int]{Load: func(ctx context.Context, s *shards.Shard, _ string) (int, error) { return 0, c.loadKey(ctx, db, s) }}
				w.handler = func(m *member, out http.ResponseWriter, r *http.Request) {
					pay := func(ctx context.Context, _ int) error {
						return execute(context.WithoutCancel(ctx), db, m.service.Owned(ctx).Shard, "INSERT INTO payouts VALUES (100)")
					}
					if c.loadKey == nil {
						_, _ = fmt.Fprint(out, pay(r.Context(), 0))
					} else {
						_, _ = fmt.Fprint(out, keyed.Do(r.Context(), "k", pay))
					}
				}
				a := w.start("a")
				if response := w.text(a, "key=k", nil); c.refusal == "" {
					require.Equal(t, "200 <nil>", response)
					require.Equal(t, 1, w.number(db, read))
				} else {
					require.Contains(t, response, c.refusal)
					require.Zero(t, w.number(db, read))
				}
				require.NoError(t, a.Stop())
				require.Equal(t, 1, w.number(db, "SELECT count(*) FROM saves"), "acknowledged changes are saved in any case")
			})
		})
	}
}
