package sinktest

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// Update returns an upsert of a row that exists at the source. Its first column is the key.
func Update(columns ...dispatcher.Column) dispatcher.Change {
	c := Row(columns...)
	c.Update = true
	return c
}

// requiredColumns: an update may omit a NOT NULL column, as it does for an unchanged TOAST value, but an insert may not.
func requiredColumns(t *testing.T, p *Fixture) {
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, a bigint, b bigint NOT NULL)")
	w := NewFeed(t, p, "shop").Table("t")
	a, b := Typed("a", "bigint", "5"), Typed("b", "bigint", "6")
	Write(t, w, 1, Row(ID(1), b), Row(ID(2), b))
	Write(t, w, 2, Update(ID(1), a), Update(ID(2)), Row(ID(3), b), Update(ID(3), a), Update(ID(4), a), Update(ID(5), a, b))
	require.Equal(t, "1|5|6; 2|<nil>|6; 3|5|6; 5|5|6", p.rows(t, "t", "id", "a", "b"))
	require.Equal(t, replica.ReasonMismatch, Stop(t, tryWrite(t, w, 3, Update(ID(1), a), Row(ID(9), a))).Reason)
}

// GeneratedColumns tests that a column that the sink computes is left to it.
func GeneratedColumns(t *testing.T, p *Fixture) {
	t.Helper()
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, a bigint, b bigint GENERATED ALWAYS AS (a * 2) STORED)")
	w := NewFeed(t, p, "shop").Table("t")
	Write(t, w, 1, Rows([]string{"id bigint 1", "a bigint 1", "b bigint 2"})...)
	Write(t, w, 2, Rows([]string{"id bigint 1", "a bigint 4", "b bigint 8"})...)
	require.Equal(t, "1|4|8", p.rows(t, "t", "id", "a", "b"))
}

// largeTransaction: the lease is checked between the chunks of a batch, and they commit together.
func largeTransaction(t *testing.T, p *Fixture) {
	w := NewFeed(t, p, "shop").Table("t")
	Write(t, w, 1, Put(1, "a"))
	var changes []dispatcher.Change
	for id := 1; id <= 2100; id++ {
		changes = append(changes, Put(id, "b"))
	}
	changes = append(changes, Delete(2))
	checks, lapsed := 0, errors.New("the lease has lapsed")
	err := w.Write(t.Context(), dispatcher.Batch{Changes: changes, Resume: At(2)}, func() error {
		checks++
		if checks > 2 { // a small batch needs only two checks
			return lapsed
		}
		return nil
	})
	require.ErrorIs(t, err, lapsed)
	require.Equal(t, "1|a", p.rows(t, "t", "id", "v"))
	Write(t, w, 2, changes...)
	require.Equal(t, []string{"2099|b"}, p.Query(t, "SELECT count(*), min(v) FROM t"))
}
