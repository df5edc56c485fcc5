package verify

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestValuesAreEqualOnlyIfTheSinkStoresThemSo(t *testing.T) {
	for _, c := range []struct {
		product        Product
		oid            uint32
		declared       string
		original       string
		equal, changed string
	}{
		{MySQL, oidNumeric, "decimal(65,30)", "100", "100.000", "1.000"},
		{SQLite, oidNumeric, "DECIMAL_TEXT", "1.50", "1.50", "1.5"},
		{MySQL, oidTimestampTZ, "datetime(6)", "2024-01-01 00:00:10+00", "2024-01-01 00:00:10.000000", "2024-01-01 00:00:10.000001"},
		{MySQL, oidDouble, "double", "-0", "0", "5e-324"},
		{SQLite, oidDouble, "REAL", "-Infinity", "-Inf", "+Inf"},
		{SQLite, oidBool, "BOOLEAN", "t", "1", "2"},
		{MySQL, oidBytea, "longblob", `\x6100`, "a\x00", `\x6100`},
		// A domain that is stored as text.
		{MySQL, oidBytea, "longtext", `\x6100`, `\x6100`, "a\x00"},
		{MySQL, oidTimestampTZ, "longtext", "2024-01-01 00:00:10+00", "2024-01-01 00:00:10+00", "2024-01-01 00:00:10"},
		{PostgreSQL, oidBool, "pg_catalog.text", "t", "true", "f"},
	} {
		f := formOf(&Column{oid: c.oid}, &Column{Type: c.declared}, c.product)
		canonical := func(value string, atSink bool) string { return string(f.canonical([]byte(value), atSink, new([]byte))) }
		assert.Equal(t, canonical(c.original, false), canonical(c.equal, true), "%+v", c)
		assert.NotEqual(t, canonical(c.original, false), canonical(c.changed, true), "%+v", c)
	}
}
