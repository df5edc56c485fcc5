//go:build full

package mysql

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func TestPreflightRemediesGiveAccess(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		t.Run(kind.String(), func(t *testing.T) {
			admin := database.New(t, kind)
			sink, err := New(Config{})
			require.NoError(t, err)
			check := func(d database.Database) []preflight.Problem {
				problems, err := sink.Preflight(t.Context(), d.URL(), map[dispatcher.TableName][]string{{Name: "t"}: {"id"}}, nil)
				require.NoError(t, err)
				return problems
			}
			remedy := func(d database.Database, reason, detail string) {
				problems := check(d)
				require.Len(t, problems, 1)
				require.Equal(t, preflight.Problem{Reason: reason, Detail: problems[0].Detail, Remedy: problems[0].Remedy}, problems[0])
				require.Contains(t, problems[0].Detail, detail)
				_, statements, _ := strings.Cut(problems[0].Remedy, "run ")
				for statement := range strings.SplitSeq(statements, "; ") {
					query(t, admin, statement)
				}
				// A grant on the database does not include PROCESS, whose lack is only a warning.
				require.Empty(t, slices.DeleteFunc(check(d), func(p preflight.Problem) bool { return p.Reason == preflight.ReasonUndetected }))
			}

			missing := admin
			missing.Name += "_new"
			remedy(missing, "INVALID_SINK", "Unknown database")

			guest := admin
			guest.User = admin.Name + "_guest"
			require.Contains(t, check(guest)[0].Detail+"; "+check(guest)[0].Remedy, "MYSQL_PWD")
			account := guest.User + "@'127.0.0.1'"
			query(t, admin, "CREATE USER "+account)
			remedy(guest, "SINK_DENIED", "Access denied")
			query(t, admin, "REVOKE INSERT, UPDATE, DELETE, CREATE ON "+admin.Name+".* FROM "+account)
			remedy(guest, "SINK_DENIED", "lacks INSERT, UPDATE, DELETE, CREATE on table")
			query(t, admin, "REVOKE TRIGGER ON "+admin.Name+".* FROM "+account)
			remedy(guest, "SINK_DENIED", "lacks TRIGGER")

			// From here on, the account has that privilege only through a role.
			role := admin.Name + "_role"
			query(t, admin, "REVOKE TRIGGER ON "+admin.Name+".* FROM "+account)
			query(t, admin, "CREATE ROLE "+role)
			query(t, admin, "GRANT TRIGGER ON "+admin.Name+".* TO "+role)
			query(t, admin, "GRANT "+role+" TO "+account)
			require.Contains(t, check(guest)[0].Detail, "lacks TRIGGER", "the role is not active")
			query(t, admin, "SET DEFAULT ROLE "+role+map[database.Kind]string{database.MariaDB: " FOR ", database.MySQL: " TO "}[kind]+account)
			warnings := check(guest)
			require.Len(t, warnings, 1)
			require.True(t, warnings[0].Warning)
			query(t, admin, strings.TrimPrefix(warnings[0].Remedy, "run "))
			require.Empty(t, check(guest))
			require.Empty(t, query(t, admin, "SHOW TABLES"), "the check writes nothing")
		})
	}
}

func TestTheCatalogSaysThatTriggersAreHidden(t *testing.T) {
	admin := database.New(t, database.MariaDB)
	guest := admin
	guest.User = admin.Name + "_guest"
	account := guest.User + "@'127.0.0.1'"
	query(t, admin, "CREATE TABLE t (id int PRIMARY KEY)")
	query(t, admin, "CREATE USER "+account)
	sink, err := New(Config{})
	require.NoError(t, err)
	for _, privilege := range []string{"SELECT", "TRIGGER"} {
		query(t, admin, "GRANT "+privilege+" ON "+admin.Name+".* TO "+account)
		require.NoError(t, sink.ReadBack(t.Context(), guest.URL(), verify.Owner{}, func(sink verify.Sink) error {
			snapshot, err := sink.Catalog(t.Context())
			require.NoError(t, err)
			require.Equal(t, privilege == "SELECT", snapshot.Replica(fsm.TableRef{Schema: "public", Name: "t"}).HidesTriggers)
			return nil
		}))
	}
}

// MariaDB 10 has no certificate by default, and MySQL has one that it has signed itself.
func TestASinkThatFailsItsTLSIsRejected(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		t.Run(kind.String(), func(t *testing.T) {
			sink, err := New(Config{})
			require.NoError(t, err)
			uri := database.New(t, kind).URL()
			problems, err := sink.Preflight(t.Context(), uri+"?tls=true", nil, nil)
			require.NoError(t, err)
			require.Len(t, problems, 1)
			require.False(t, problems[0].Warning)
			require.Regexp(t, "tls=false|ssl-ca=PATH", problems[0].Remedy)
			require.NoError(t, sink.CheckAccess(t.Context(), uri+"?tls=preferred"))
		})
	}
}
