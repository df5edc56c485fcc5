//go:build full

package shardsql

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/sqltoken"
	server "github.com/weir-project/weir/jepsen/database"
)

func TestServerEndsAClaimWhoseProcessIsPaused(t *testing.T) {
	for name, product := range map[string]server.Kind{"postgresql": server.PostgreSQL, "mysql": server.MariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, err := server.New(t, product).Open()
			require.NoError(t, err)
			defer func() { _ = db.Close() }()
			ctx, cancel := context.WithTimeout(t.Context(), claimTimeout)
			defer cancel()
			found, err := detect(ctx, db)
			require.NoError(t, err)
			claim := func(epoch uint64, beforeCommit func(context.Context, sqltoken.Tx) error) error {
				config := found.guardConfig()
				config.DB, config.Table, config.Claimed = db, "g/0", beforeCommit
				config.Owner = sqltoken.Owner{Cluster: "c", Changefeed: "g"}
				guard, err := sqltoken.New(config)
				require.NoError(t, err)
				_, err = guard.Claim(ctx, sqltoken.Token{Epoch: epoch}, sqltoken.Position{}, func() error { return nil })
				return err
			}
			require.ErrorContains(t, claim(1, func(context.Context, sqltoken.Tx) error {
				require.NoError(t, claim(2, nil))
				return nil
			}), "commit")
		})
	}
}
