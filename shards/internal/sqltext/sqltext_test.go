package sqltext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	postgres = Syntax{}
	mysql    = Syntax{MySQL: true, Backslashes: true}
)

func TestEnds(t *testing.T) {
	const function = "CREATE OR REPLACE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; SELECT 2; END"
	for syntax, cases := range map[Syntax]map[bool][]string{
		postgres: {
			true: {
				"commit", ";; END", "abort", "ROLLBACK AND CHAIN", "rollback work", "PREPARE TRANSACTION 'a'", "-- a\rCOMMIT",
				"/* /* */ ' */ COMMIT", `SELECT '\'; COMMIT; --'`, `SELECT E'''\''; COMMIT`, "SELECT E'a'\n'\\''; COMMIT", `SELECT "'"; COMMIT`,
				"SELECT $1, a$b$; COMMIT; $b$", "SELECT $a$'$$$a$; COMMIT", "SELECT 1 # 2; COMMIT", function + "; END",
				"CREATE PROCEDURE p() BEGIN ATOMIC END; END", "SELECT begin atomic FROM t; END",
			},
			false: {
				"", ";", "BEGIN", "LOCK t", "commits", "ROLLBACK TRANSACTION /**/ TO s", "PREPARE transaction AS SELECT 1", "SELECT '; COMMIT'",
				`SELECT e'\'; COMMIT'`, "DO $$ BEGIN NULL; END $$", "SELECT 1 -- ; COMMIT", "/* /* */ ; COMMIT */", function,
			},
		},
		{Backslashes: true}: {true: {`SELECT '\''; COMMIT`}, false: {`SELECT '\'; COMMIT; --'`}},
		mysql: {
			true: {
				"# a\ncommit", "BEGIN", "START TRANSACTION", "LOCK TABLES t WRITE", "/* /* */ ROLLBACK", "SELECT 1--1; COMMIT",
				"SELECT `\\`; COMMIT", `SELECT "\""; COMMIT`, "SELECT $$; COMMIT; $$",
			},
			false: {"BEGIN NOT ATOMIC DO 1; END", "ROLLBACK WORK TO s", `SELECT '\'; COMMIT'`, "DO 1 -- ; COMMIT", "DO 1 # \r; COMMIT"},
		},
	} {
		for want, texts := range cases {
			for _, text := range texts {
				assert.Equal(t, want, syntax.Ends(text), "%+v: %s", syntax, text)
			}
		}
	}
}

func TestCannotCommit(t *testing.T) {
	for _, text := range []string{"-- name: Get :one\nselect 1;\n", "(SELECT 1)", "/* a */ UPDATE t SET n = 1", "ROLLBACK TO s", "SAVEPOINT s"} {
		assert.True(t, mysql.CannotCommit(text), text)
	}
	for _, text := range []string{
		"", "ROLLBACK", "CALL p()", "SET autocommit = 1", "DROP TABLE t", "EXECUTE s", `SELECT '\'; COMMIT; -- '`,
		"/*! CREATE TABLE t */ SELECT 1", "/*M! CREATE TABLE t */ SELECT 1",
	} {
		assert.False(t, mysql.CannotCommit(text), text)
	}
}

func FuzzEnds(f *testing.F) {
	f.Add("'; COMMIT; /* $a$ \\")
	f.Fuzz(func(t *testing.T, text string) {
		require.False(t, mysql.Ends(text) && mysql.CannotCommit(text))
		require.Equal(t, postgres.Ends(text), postgres.Ends("SELECT 1;"+text))
		for _, syntax := range []Syntax{postgres, {MySQL: true}} {
			query := "SELECT '" + strings.ReplaceAll(text, "'", "''") + "'"
			require.False(t, syntax.Ends(query))
			require.True(t, syntax.Ends(query+"; COMMIT"))
		}
	})
}
