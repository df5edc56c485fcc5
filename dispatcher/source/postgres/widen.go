package postgres

import "slices"

// Changing a column from integer to bigint rewrites the table, and the WAL does not have the new rows. The sink can compute them
// itself if two things are certain:
//
//   - The statement has only cast the old values. The catalog does not show a USING expression, so the event trigger looks at
//     the query (weir_source.only_casts), and sets tableChange.OnlyCasts.
//   - Every cast of the statement leaves the text of all values unchanged. That is checked for each message, because the net
//     change of a transaction can hide a lossy step, as from numeric(10,2) to numeric(10,1) and back.

// The oids of built-in types are the same on every server.
const (
	oidBigint   = 20
	oidSmallint = 21
	oidInteger  = 23
	oidText     = 25
	oidVarchar  = 1043
	oidNumeric  = 1700
	oidUUID     = 2950
)

func (c *column) isText() bool { return c.TypeOID == oidText || c.TypeOID == oidVarchar }

// integerRank orders the integer types by width. It is -1 for any other type.
func (c *column) integerRank() int {
	return slices.Index([]uint32{oidSmallint, oidInteger, oidBigint}, c.TypeOID)
}

func (c *column) hasTypeOf(other *column) bool {
	return c.TypeOID == other.TypeOID && c.Typmod == other.Typmod
}

// widens reports whether a cast that needs a rewrite leaves the text of every value unchanged. In a key, it must also leave the
// encoding unchanged, on which the bounds of spans depend.
func widens(old, now *column, inKey bool) bool {
	switch from := old.integerRank(); {
	case from >= 0 && now.integerRank() > from:
		return true
	case inKey, now.Typmod >= 0:
		return false
	case now.TypeOID == oidNumeric:
		return from >= 0
	default:
		return now.isText() && (from >= 0 || old.TypeOID == oidUUID)
	}
}

// lengthens reports whether a text column keeps or raises its limit. A lower limit would silently remove trailing spaces.
func lengthens(old, now *column) bool {
	return old.isText() && now.isText() && (now.Typmod < 0 || (old.Typmod >= 0 && now.Typmod >= old.Typmod))
}

// hasUnloggedValues reports whether the change may have given rows values that a sink cannot compute.
func (c *tableChange) hasUnloggedValues() bool {
	if c.Before == nil || c.After == nil {
		return c.Copy
	}
	widened, lossless := false, c.OnlyCasts
	for i := range c.After.Columns {
		now := &c.After.Columns[i]
		switch old := c.Before.column(now.Number); {
		case old == nil: // during a rewrite, the catalog need not have the value that an added column gets
			lossless = false
		case widens(old, now, c.After.inKey(now)):
			widened = true
		case !old.hasTypeOf(now) && !lengthens(old, now):
			lossless = false
		}
	}
	if widened { // the table was rewritten, even if the triggers were disabled at the time and have not said so
		return !lossless
	}
	return c.Copy
}
