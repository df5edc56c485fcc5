package sqltext

import (
	"encoding/json"
	"os"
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
	file, err := os.ReadFile("testdata/mysql.json")
	require.NoError(t, err)
	var vectors struct {
		Statements []struct{ Text, Alone, Several string }
	}
	require.NoError(t, json.Unmarshal(file, &vectors))
	require.NotEmpty(t, vectors.Statements)
	for _, v := range vectors.Statements {
		assert.Equal(t, v.Alone, MayEndMySQL(v.Text, false), v.Text)
		assert.Equal(t, v.Several, MayEndMySQL(v.Text, true), v.Text)
	}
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
