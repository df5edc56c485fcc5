//go:build full

package replication

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// shape is a kind of table. In its statements @ stands for the table's name. Every table has the columns id, alt and v.
type shape struct {
	name string
	// create defaults to an ordinary table. The statements of change run between the usual row changes.
	create string
	change []string
	// rejected is set if no replica identity makes the table replicable.
	rejected bool
	// rejectedWith names a replica identity that only this shape cannot have.
	rejectedWith string
	// keyless tables cannot use an index on the key as their identity.
	keyless bool
	// indexIsKey overrides rejected if the replica identity is an index.
	indexIsKey bool
	// latin1 tables are in a LATIN1 database that a superuser reads; the others are read by their owner.
	latin1 bool
	only18 bool
}

const (
	columns  = "id int NOT NULL, alt int NOT NULL, v text"
	ordinary = "CREATE TABLE @ (" + columns + ", PRIMARY KEY (id))"
	hideRows = "; ALTER TABLE @ ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE POLICY p ON @ USING (id <> 3) WITH CHECK (true)"
)

var shapes = []shape{
	{name: "ordinary"},
	{name: "TOAST values with key changes", create: ordinary + "; ALTER TABLE @ ADD body text NOT NULL DEFAULT repeat('x', 9000), " +
		"ALTER body SET STORAGE EXTERNAL"},
	{name: "stored generated column", create: ordinary + "; ALTER TABLE @ ADD g text GENERATED ALWAYS AS (id::text || v) STORED"},
	{
		name: "virtual generated column", only18: true, rejectedWith: "full",
		create: ordinary + "; ALTER TABLE @ ADD g int GENERATED ALWAYS AS (id * 2) VIRTUAL",
	},
	{
		name: "generated column in the key", rejected: true, keyless: true,
		create: "CREATE TABLE @ (" + columns + ", g int GENERATED ALWAYS AS (id * 2) STORED PRIMARY KEY)",
	},
	{name: "identity column", create: ordinary + "; ALTER TABLE @ ADD n int GENERATED ALWAYS AS IDENTITY"},
	{
		name:   "partition",
		create: "CREATE TABLE @_up (" + columns + ", PRIMARY KEY (id)) PARTITION BY RANGE (id); CREATE TABLE @ PARTITION OF @_up DEFAULT",
		change: []string{"INSERT INTO @_up VALUES (20, 20, 'through the parent')"},
	},
	{name: "inheritance child", create: "CREATE TABLE @_up (" + columns + "); CREATE TABLE @ (PRIMARY KEY (id)) INHERITS (@_up)"},
	{
		name:   "inheritance parent, with its children",
		create: ordinary + "; CREATE TABLE @_down (PRIMARY KEY (id)) INHERITS (@); INSERT INTO @_down VALUES (30, 30, 'child')",
	},
	{name: "temporarily dropped key", change: []string{
		"ALTER TABLE @ DROP CONSTRAINT @_pkey", "UPDATE @ SET v = 'keyless' WHERE id = 5", "DELETE FROM @ WHERE id = 6",
		"ALTER TABLE @ ADD PRIMARY KEY (id)",
	}},
	{name: "prepared transactions", change: []string{
		"BEGIN", "UPDATE @ SET v = 'committed' WHERE id = 5", "PREPARE TRANSACTION '@ 1'",
		"BEGIN", "DELETE FROM @ WHERE id = 6", "PREPARE TRANSACTION '@ 2'",
		"UPDATE @ SET v = 'between' WHERE id = 7", "COMMIT PREPARED '@ 1'", "ROLLBACK PREPARED '@ 2'",
	}},
	{
		name: "renamed enum label", create: "CREATE TYPE @_e AS ENUM ('a'); " + ordinary + "; ALTER TABLE @ ADD e @_e DEFAULT 'a'",
		change: []string{"ALTER TYPE @_e RENAME VALUE 'a' TO 'b'"},
	},
	{name: "LATIN1 database", latin1: true},
	{name: "row-level security, bypassed", create: ordinary + hideRows, latin1: true},
	{name: "row-level security, enforced", create: ordinary + hideRows, rejected: true},
	{
		name: "partitioned parent", rejected: true,
		create: ordinary + " PARTITION BY RANGE (id); CREATE TABLE @_down PARTITION OF @ DEFAULT",
	},
	{name: "deferrable key", create: "CREATE TABLE @ (" + columns + ", PRIMARY KEY (id) DEFERRABLE)", rejected: true, keyless: true},
	{name: "no primary key", create: "CREATE TABLE @ (" + columns + ")", rejected: true, indexIsKey: true},
	{name: "unlogged", create: strings.Replace(ordinary, "TABLE", "UNLOGGED TABLE", 1), rejected: true},
}

type identity struct {
	name, clause string
	rejected     bool
}

var identities = []identity{
	{"default", "DEFAULT", false},
	{"full", "FULL", false},
	{"key index", "USING INDEX @_key", false},
	{"other index", "USING INDEX @_alt", true},
	{"nothing", "NOTHING", true},
}

// shapeTable is a cell of the matrix.
type shapeTable struct {
	shape
	identity identity
	table    string
}

func (s *shapeTable) isRejected() bool {
	if s.indexIsKey && strings.HasPrefix(s.identity.clause, "USING INDEX") {
		return false
	}
	return s.rejected || s.identity.rejected || s.rejectedWith == s.identity.name
}

// family returns the tables that must be replicated together.
func (s *shapeTable) family() []string {
	if strings.HasPrefix(s.name, "inheritance parent") {
		return []string{s.table, s.table + "_down"}
	}
	return []string{s.table}
}

func (s *shapeTable) exec(t *testing.T, source *db, queries ...string) {
	t.Helper()
	for i := range queries {
		queries[i] = strings.ReplaceAll(queries[i], "@", s.table)
	}
	source.exec(t, queries...)
}

func (s *shapeTable) setUp(t *testing.T, source *db) {
	create := s.create
	if create == "" {
		create = ordinary
	}
	s.exec(t, source, create+"; CREATE UNIQUE INDEX @_key ON @ (id); CREATE UNIQUE INDEX @_alt ON @ (alt"+
		map[bool]string{true: ", id"}[strings.HasPrefix(s.name, "partition")]+"); ALTER TABLE @ REPLICA IDENTITY "+s.identity.clause,
		"INSERT INTO @ (id, alt, v) SELECT n, n, 'Müller' FROM generate_series(1, 8) n")
}

// write is the application. Its statements must succeed whatever Weir makes of the table.
func (s *shapeTable) write(t *testing.T, source *db) {
	s.exec(t, source, slices.Concat(
		[]string{"INSERT INTO @ (id, alt, v) VALUES (9, 9, 'Käse')", "UPDATE @ SET v = 'größer' WHERE id = 1"},
		s.change,
		[]string{"UPDATE @ SET id = 102 WHERE id = 2", "UPDATE @ SET alt = 108 WHERE id = 8", "DELETE FROM @ WHERE id = 4"})...)
}

func shapeTables(version product, latin1 bool, prefix string) (tables []shapeTable) {
	for i, s := range shapes {
		for j, id := range identities {
			inSample := j == i%len(identities) && prefix == "named" || i == 1 && j == 0
			if s.latin1 == latin1 && (!s.only18 || version == postgres18) && (!s.keyless || j != 2) && (nightly || inSample) {
				name := regexp.MustCompile(`\W+`).ReplaceAllString(strings.ToLower(fmt.Sprint(prefix, " ", s.name, " ", id.name)), "_")
				tables = append(tables, shapeTable{s, id, name})
			}
		}
	}
	return tables
}

// TestShapeMatrix tries each shape twice: named in `table add`, and created while the changefeed runs.
func TestShapeMatrix(t *testing.T) {
	t.Parallel()
	for _, version := range sized(allSources[:1], allSources) {
		for _, encoding := range []string{"UTF8", "LATIN1"} {
			t.Run(string(version)+"/"+encoding, func(t *testing.T) {
				parallelWide(t)
				source := sharedCluster(t).install(t, newDB(t, version).sibling(t, "TEMPLATE template0 ENCODING "+encoding))
				if encoding == "UTF8" {
					owner := source.role(t, "REPLICATION")
					source.exec(t, "ALTER DATABASE "+source.at.Name+" OWNER TO "+owner.at.User)
					source = owner
				}
				named, later := shapeTables(version, encoding == "LATIN1", "named"), shapeTables(version, encoding == "LATIN1", "later")
				checkShapes(t, source, named, later)
			})
		}
	}
}

func checkShapes(t *testing.T, source *db, named, later []shapeTable) {
	var equal []string
	for _, s := range named {
		s.setUp(t, source)
		if !s.isRejected() {
			equal = append(equal, s.family()...)
		}
	}
	feeds := fanOut(t, source, sized(allSinks[:1], allSinks), append(tableFlags(equal...), "--new-tables", "add")...)
	for _, f := range feeds {
		for _, s := range named {
			if s.isRejected() {
				_, err := f.try(t, "table", "add", f.name, "--table", s.table)
				if assert.Error(t, err, "%s is accepted", s.table) {
					assert.Regexp(t, "(?s)weir: [A-Z_]+: .*"+s.table, err.Error())
				}
			}
		}
	}
	for _, s := range later {
		s.setUp(t, source)
		if !s.isRejected() {
			equal = append(equal, s.family()...)
		}
	}
	for _, f := range feeds {
		f.awaitWatermark(t)
	}
	source.exec(t, "CREATE TEMPORARY TABLE scratch (id int PRIMARY KEY)", "INSERT INTO scratch VALUES (1)", "DELETE FROM scratch")
	for _, s := range slices.Concat(named, later) {
		s.write(t, source)
	}
	for _, f := range feeds {
		f.awaitWatermark(t)
		f.awaitEqual(t, equal...)
		for _, s := range later {
			if s.name == "partitioned parent" { // it has no rows of its own
				f.awaitEqual(t, s.table+"_down")
			} else if s.isRejected() {
				f.awaitSkipped(t, s.table)
			}
		}
		tables, err := f.sink.layouts()
		require.NoError(t, err)
		require.NotContains(t, tables, "scratch")
	}
	t.Logf("%d cells of shape x identity x sink", (len(named)+len(later))*len(feeds))
	require.GreaterOrEqual(t, len(named)+len(later), sized(2, 20))
}
