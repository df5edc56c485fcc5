package postgres

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/internal/base/advice"
)

// firstUserOID is the lowest oid of an object that initdb did not create.
const firstUserOID = 16384

// declared returns the column's type as pgoutput's rows and definitions name it; see package pgtype.
func (c *column) declared() string {
	if c.TypeOID < firstUserOID {
		return c.logged()
	}
	if c.isAlias() {
		return c.Structure
	}
	return pgtype.Describe(c.logged(), cmp.Or(c.Structure, pgtype.Unknown))
}

// isAlias recognizes a domain whose name suggests the same kind of value as its base type, such as tinyint over smallint.
// Release 0.2.0 encoded its keys and created its columns by that name. Stored spans depend on the encoding, so such a
// domain is treated as its base type.
func (c *column) isAlias() bool {
	class := keycode.ClassOf(c.logged())
	return c.logged() == c.Structure || (class != keycode.ClassText && class == keycode.ClassOf(c.Structure))
}

// logged returns the type as wal2json names it, without the schema public and without quotes.
func (c *column) logged() string {
	name := strings.TrimPrefix(c.Type, "public.")
	if len(name) > 1 && strings.HasPrefix(name, `"`) && strings.HasSuffix(name, `"`) {
		return name[1 : len(name)-1]
	}
	return name
}

// isMisleading reports whether the type's name suggests another kind of value than it holds, such as an enum called
// "Boolean". Going by the name alone, Weir would parse and encode its values wrongly.
func (c *column) isMisleading() bool {
	return keycode.ClassOf(c.logged()) != keycode.ClassOf(c.declared())
}

// shortType returns the type's name, with its structure only if keys would otherwise be encoded wrongly.
func (c *column) shortType() string {
	if c.isMisleading() {
		return c.declared()
	}
	return c.logged()
}

// checkTypeNames rejects a table that cannot be read through wal2json, whose rows have only the names of their types.
func (t *table) checkTypeNames() *changelog.Problem {
	for i := range t.Columns {
		if c := &t.Columns[i]; c.isMisleading() {
			return t.reject(advice.Sayf("has the column %s of type %s, which wal2json does not tell from a built-in type", c.Name, c.Type).
				Next("rename the type, or run weir changefeed migrate"))
		}
	}
	return nil
}

type typeID struct {
	oid    uint32
	typmod int32
}

// typeName returns the type of a column in a Relation message, as [column.declared] does. It prefers the known definition,
// because the catalog may have changed since. A type that has been dropped counts as text.
func (u *upstream) typeName(ctx context.Context, sent *pglogrepl.RelationMessageColumn, known *table) (string, error) {
	for i := range known.Columns {
		c := &known.Columns[i]
		// The triggers of release 0.2.0 log no structure, and quote a built-in name if the application's session has asked for that.
		described := c.Structure != "" || (c.TypeOID < firstUserOID && !strings.Contains(c.Type, `"`))
		if described && c.TypeOID == sent.DataType && c.Typmod == sent.TypeModifier {
			return c.declared(), nil
		}
	}
	id := typeID{sent.DataType, sent.TypeModifier}
	cached, _ := u.typeNames.Load(id)
	if name, ok := cached.(string); ok {
		return name, nil
	}
	found := column{Type: "text"}
	err := u.loc.query(ctx, "look up a type", func(conn *pgconn.PgConn) error {
		rows, err := queryParams(ctx, conn,
			"SELECT format_type(oid, $2::int), ("+pgtype.StructureQuery("$1::oid", "$2::int")+") FROM pg_type WHERE oid = $1::oid",
			strconv.FormatUint(uint64(id.oid), 10), strconv.Itoa(int(id.typmod)))
		if len(rows) > 0 {
			found = column{TypeOID: id.oid, Type: rows[0].at(0), Structure: rows[0].at(1)}
		}
		return err
	})
	if err != nil {
		return "", err
	}
	u.typeNames.Store(id, found.declared())
	return found.declared(), nil
}
