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

func TestMayEndMySQL(t *testing.T) {
	for _, text := range []string{
		"", "-- name: Get :one\nselect 1;\n", "(SELECT 1)", "/* a */ UPDATE t SET s = 'a;b'", "SAVEPOINT s; ROLLBACK TO s;; RELEASE SAVEPOINT s",
		"SET @n = ROW_COUNT(); SELECT @@autocommit, password FROM t", "LOAD DATA LOCAL INFILE 'f' INTO TABLE t",
		"CREATE OR REPLACE TEMPORARY TABLE t (n INT)", "DROP TEMPORARY TABLE t",
	} {
		assert.Empty(t, MayEndMySQL(text, true), text)
	}
	for text, want := range map[string]string{
		"ROLLBACK": "ROLLBACK", "call p()": "call", "DO f()": "DO", "DROP TABLE t": "DROP", "CREATE TABLE temporary (n INT)": "CREATE",
		"EXECUTE s": "EXECUTE", "LOAD INDEX INTO CACHE t": "LOAD", "SELECT 1; TRUNCATE t": "TRUNCATE",
		"SET @n = 1, @@`AutoCommit` = 1": "SET", "SET @n = 1, PASSWORD = ''": "SET", "SET STATEMENT a = 1 FOR DROP TABLE t": "SET",
		`SELECT '\'; COMMIT; -- '`: "COMMIT", `SELECT '\''; COMMIT`: "COMMIT", `SELECT '\'' AS "\"; COMMIT; -- "'`: "COMMIT",
		"/*! CREATE TABLE t */ SELECT 1": "/", "/*M! CREATE TABLE t */ SELECT 1": "/",
	} {
		assert.Equal(t, want, MayEndMySQL(text, true), text)
	}
	assert.Empty(t, MayEndMySQL(`SELECT 'it\'s; fine'`, false))
}

func FuzzEnds(f *testing.F) {
	f.Add("'; COMMIT; /* $a$ \\")
	f.Fuzz(func(t *testing.T, text string) {
		require.False(t, mysql.Ends(text) && MayEndMySQL(text, true) == "")
		require.Equal(t, postgres.Ends(text), postgres.Ends("SELECT 1;"+text))
		for _, syntax := range []Syntax{postgres, {MySQL: true}} {
			query := "SELECT '" + strings.ReplaceAll(text, "'", "''") + "'"
			require.False(t, syntax.Ends(query))
			require.True(t, syntax.Ends(query+"; COMMIT"))
		}
	})
}
