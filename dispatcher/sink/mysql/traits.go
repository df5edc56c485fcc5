package mysql

import (
	"cmp"
	"context"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// A table's traits are its columns, the second in which it was last created or altered, and InnoDB's id of it. Only the id changes with
// TRUNCATE, and only an account with the privilege PROCESS may read it.

// needsProcess is the error for an account without that privilege (ER_SPECIFIC_ACCESS_DENIED_ERROR).
const needsProcess = 1227

// Outlines implements [replica.Tables].
func (t tables) Outlines(ctx context.Context, tx sqltoken.Tx) (map[string]*replica.Outline, error) {
	return t.outlines(ctx, tx, "")
}

// Traits implements [replica.Tables].
func (t tables) Traits(ctx context.Context, tx sqltoken.Tx, table string) (replica.Traits, error) {
	all, err := t.outlines(ctx, tx, table)
	for name, outline := range all {
		if t.server.foldTable(name) == t.server.foldTable(table) {
			return outline.Traits, err
		}
	}
	return replica.Traits{}, err
}

// outlines describes all tables, unless only names one.
func (t tables) outlines(ctx context.Context, tx sqltoken.Tx, only string) (map[string]*replica.Outline, error) {
	where, args := " WHERE table_schema = DATABASE()", []any(nil)
	if only != "" {
		where, args = where+" AND table_name = ?", []any{only}
	}
	all := map[string]*replica.Outline{}
	const columns = `SELECT table_name AS name, concat_ws(' ', column_name, column_type, column_key, extra, collation_name) AS version,
		concat_ws(' ', 'column', column_name, column_type, column_comment) AS trait FROM information_schema.columns`
	err := eachRow(ctx, tx, columns+where+" ORDER BY ordinal_position", func(row map[string]string) {
		outline := cmp.Or(all[row["name"]], &replica.Outline{})
		all[row["name"]] = outline
		outline.Version += row["version"] + ","
		outline.Definition = append(outline.Definition, row["trait"])
	}, args...)
	if err != nil {
		return nil, err
	}
	ids, err := t.server.tableIDs(ctx, tx, only)
	if err != nil {
		return nil, err
	}
	state, err := serverState(ctx, tx, ids == nil)
	if err != nil {
		return nil, err
	}
	const created = "SELECT table_name AS name, concat('created ', create_time) AS trait FROM information_schema.tables"
	return all, eachRow(ctx, tx, created+where, func(row map[string]string) {
		if outline := all[row["name"]]; outline != nil {
			outline.Definition = append(outline.Definition, row["trait"])
			outline.Server = state
			outline.Storage = ids[t.server.foldTable(maskLetters(t.server.config.DBName+"/"+row["name"]))]
		}
	}, args...)
}

// serverState needs no privilege.
func serverState(ctx context.Context, tx sqltoken.Tx, countTruncations bool) (state replica.ServerState, err error) {
	// Above its counter of 24 bits, the number has the second in which the server started. Uptime would have to be rounded.
	if err := tx.QueryRowContext(ctx, "SELECT concat(uuid_short() >> 24)").Scan(&state.Start); err != nil {
		return state, err
	}
	status := map[string]string{}
	const query = "SHOW GLOBAL STATUS WHERE variable_name IN ('Com_truncate', 'Innodb_lsn_current', 'Innodb_lsn_last_checkpoint')"
	err = eachRow(ctx, tx, query, func(row map[string]string) { status[row["Variable_name"]] = row["Value"] })
	if countTruncations {
		state.Truncations = status["Com_truncate"] + " since " + state.Start
	}
	// MySQL lacks these two.
	state.LSN, _ = strconv.ParseUint(status["Innodb_lsn_current"], 10, 64)
	state.Checkpoint, _ = strconv.ParseUint(status["Innodb_lsn_last_checkpoint"], 10, 64)
	return state, err
}

// tableIDs returns the ids of the database's tables and of their partitions, by the result of decodeFileName. It returns nil if the account may
// not read them.
func (s *server) tableIDs(ctx context.Context, tx sqltoken.Tx, only string) (map[string][]string, error) {
	ids := map[string][]string{}
	pattern := encodedCharacters.ReplaceAllString(s.config.DBName, "%") + "/" + encodedCharacters.ReplaceAllString(only, "%") + "%"
	err := eachRow(ctx, tx, "SELECT name AS file, table_id AS id FROM "+s.innodbTables()+" WHERE lower(name) LIKE lower(?) ORDER BY table_id",
		func(row map[string]string) {
			name := s.foldTable(decodeFileName(row["file"]))
			ids[name] = append(ids[name], "id "+row["id"])
		}, pattern)
	if hasErrorNumber(err, needsProcess) {
		return nil, nil
	}
	return ids, err
}

func (s *server) innodbTables() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mariadb {
		return "information_schema.innodb_sys_tables"
	}
	return "information_schema.innodb_tables"
}

// InnoDB names a table by its file. There, a character other than an ASCII letter, a digit or the underscore is written as @ and either four
// hexadecimal digits or two characters from a table of letters. A partition's name follows after #.
var (
	encodedCharacters = regexp.MustCompile(`[^0-9A-Za-z_]+`)
	characterCode     = regexp.MustCompile(`@[0-9a-f]{4}|@..`)
)

// decodeFileName returns the result of maskLetters for the table that a file belongs to.
func decodeFileName(file string) string {
	file, _, _ = strings.Cut(file, "#")
	file = strings.ReplaceAll(file, "@@@", "") // follows a name that Windows reserves
	return maskLetters(characterCode.ReplaceAllStringFunc(file, func(code string) string {
		if r, err := strconv.ParseUint(code[1:], 16, 16); err == nil && len(code) == 5 {
			return string(rune(r))
		}
		return string(utf8.RuneError)
	}))
}

// maskLetters makes all characters outside ASCII equal, which saves that table of letters. Tables whose names then coincide share their
// ids, which at worst causes a needless verification.
func maskLetters(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= utf8.RuneSelf {
			return utf8.RuneError
		}
		return r
	}, name)
}
