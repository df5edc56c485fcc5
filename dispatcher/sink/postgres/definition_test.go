package postgres

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/dispatcher/internal/replica"
)

func TestTypesAreComparedByWhatTheyStore(t *testing.T) {
	for _, c := range []struct {
		declared, source string
		lossless         bool
	}{
		{"cents as numeric(10,2)", "cents as numeric(10,2)", true},
		{"cents as numeric(10,2)", "cents as numeric(14,6)", false},
		{"cents as numeric(10,2)", "fine as numeric(14,6)", false},
		{"amount as numeric", "fine as numeric(14,6)", true},
		{"short as character varying(5)", "text", false},
		{"bigint", "positive as integer", true},
		{"feeling as enum", "mood as enum", true},
		{"mood as enum", "citext as custom 03bc56b3bfa4", false},
		{"pair as custom 111111111111", "pair as custom 222222222222", false},
		// Releases up to 0.2.0 created these columns.
		{"text", "positive as integer", true},
		{"text", "picture as bytea", true},
		{"text", "numbers as integer[]", true},
		{"text[]", "positive[] as integer[]", true},
		{"text[]", "pair[] as custom 111111111111", true},
		{"text", "bytea", false},
		// wal2json has only names.
		{`"Cents" as numeric(10,2)`, "app.Cents", true},
		{"cents as numeric(10,2)", "fine", false},
		{"feeling as enum", "mood", true},
	} {
		assert.Equal(t, c.lossless, isLossless(c.declared, c.source), "%s for %s", c.declared, c.source)
	}
}

func TestKeysAreExactUnlessEqualValuesHaveSeveralSpellings(t *testing.T) {
	for source, exact := range map[string]bool{
		"integer": true, "numeric": true, "text": true, "uuid": true, "character(4)": true, "integer[]": true, "mood as enum": true,
		"cents as numeric(10,2)": true, "amount as numeric": false, "numeric[]": false, "interval": false, "interval day": false,
		"jsonb": false, "bpchar": false, "numrange": false, "ratio as double precision": false, "citext as custom 03bc56b3bfa4": false,
	} {
		assert.Equal(t, exact, hasExactKeys(&replica.Column{Declared: source}, source), source)
		assert.True(t, hasExactKeys(&replica.Column{Declared: "text"}, source), "%s as text", source)
	}
	assert.False(t, hasExactKeys(&replica.Column{Declared: "text", Nondeterministic: true}, "text"))
}

func TestABoundHasNothingButConstants(t *testing.T) {
	for bound, valid := range map[string]bool{
		"DEFAULT": true, "FOR VALUES IN ('it''s', NULL, true, 1.5, '-1')": true, "FOR VALUES WITH (modulus 4, remainder 0)": true,
		"FOR VALUES FROM (MINVALUE, 0) TO ('2026-01-01 00:00:00+00', MAXVALUE)": true, "FOR VALUES IN ('a\nb\\')": true,
		"": false, "DEFAULT; DROP TABLE t": false, "DEFAULT\n; DROP TABLE t": false, "FOR VALUES IN (pg_backend_pid())": false,
		"FOR VALUES IN ('a'); DROP TABLE t; --')": false, `FOR VALUES IN (E'\'')`: false,
	} {
		assert.Equal(t, valid, boundSyntax.MatchString(bound), bound)
	}
	assert.True(t, partitions{}.SameBound("FOR VALUES FROM (0) TO (10)", "FOR VALUES FROM ('0') TO ('10')"))
	assert.False(t, partitions{}.SameBound("FOR VALUES IN ('NULL')", "FOR VALUES IN (NULL)"))
}
