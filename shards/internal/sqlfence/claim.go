package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
)

// maxSteps bounds the loops of a claim. Each step changes rows, so they end long before that, unless the database hides rows or changes.
const maxSteps = 1000

var errNoProgress = fmt.Errorf("%w: the claim's changes to %s do not show in its queries; check that table for triggers and row-level "+
	"security, and that no proxy caches, limits or redirects the queries", ErrUnavailable, Table)

// Claimer runs the steps of a claim on one connection. Each step can be repeated, also on another connection.
type Claimer struct{ store store }

// WithClaimer prepares a connection for claims while fn runs.
func (o *Owner) WithClaimer(ctx context.Context, conn *sql.Conn, fn func(Claimer) error) error {
	c := Claimer{store{Owner: o, conn: conn}}
	if o.Dialect == MySQL {
		return c.store.withMySQLSettings(ctx, func() error { return fn(c) })
	}
	return fn(c)
}

// Claim advances the claim as far as it can without waiting. If it returns neither rows nor an error, no earlier owner of any of the keys
// can commit. Otherwise transactions have locked those rows.
func (c Claimer) Claim(ctx context.Context) (locked []Row, err error) {
	if err := c.store.checkEarlierClaim(ctx); err != nil {
		return nil, err
	}
	for range maxSteps {
		var found survey
		found, err = c.store.survey(ctx)
		switch {
		case err != nil:
		case found.key.Token < c.store.Token || found.owner.Token < c.store.Token:
			locked, err = c.store.publish(ctx, found.key, found.owner)
		case len(found.overlaps) > 0:
			locked, err = c.store.revokeOverlaps(ctx, found.overlaps)
		case !found.ordered:
			err = fmt.Errorf("%w: %s.table_name is not sorted by bytes; give it the collation of docs/reference/sql-fence.md", ErrUnavailable, Table)
		default:
			return nil, nil
		}
		if len(locked) > 0 || err != nil {
			return locked, err
		}
	}
	return nil, errNoProgress
}

// Explain says why a hold has failed with an error for which [Owner.MayHaveLostClaim] is true.
func (c Claimer) Explain(ctx context.Context, hold error) error {
	if err := c.store.checkSame(ctx, c.store.table); err != nil { // first, because the survey would create a missing table
		return err
	}
	if !errors.Is(hold, ErrNotHeld) {
		return hold
	}
	found, err := c.store.survey(ctx)
	switch {
	case err != nil:
		return err
	case found.owner.Token < c.store.Token:
		return ErrClaimLost
	default:
		return ErrNotHeld
	}
}

// survey holds the rows that concern an owner. A missing row has only a name.
type survey struct {
	owner, key Row
	overlaps   []overlap
	// ordered is set if the search for overlaps has come across the owner's modulus. In a table that was created by hand with a
	// linguistic collation, that search finds nothing, and would silently miss other owners.
	ordered bool
}

// survey returns an error if a row rejects the owner. It reads the owner's rows first, so if those have its token, then every
// overlapping claim that the survey misses will see them.
func (s store) survey(ctx context.Context) (survey, error) {
	found := survey{owner: Row{Name: s.ownerRow(s.Shard)}, key: Row{Name: s.keyRow(s.Keys)}}
	rows, err := s.readOrCreate(ctx, s.isOneOf(found.owner.Name, found.key.Name))
	if err != nil {
		return survey{}, err
	}
	for _, r := range rows {
		own := &found.key
		if r.Name[len(s.Group)] == '/' {
			own = &found.owner
		}
		if own.Cluster != "" { // each of two owners could then hold a row of its own
			return survey{}, fmt.Errorf("%w: %s has two rows %q, as after a restore beside running workers; pause the group, "+
				"delete its rows, and add the table's primary key", ErrUnavailable, Table, r.Name)
		}
		*own = r
	}
	found.overlaps, found.ordered, err = s.readOverlaps(ctx)
	if err != nil {
		return survey{}, err
	}
	for _, o := range found.overlaps {
		rows = append(rows, o.Row)
	}
	return found, s.rejection(rows)
}

// rejection looks for other clusters first, because their tokens are not comparable with the owner's.
func (o *Owner) rejection(rows []Row) error {
	for _, rejects := range []func(Row) bool{
		func(r Row) bool { return r.Cluster != o.Cluster },
		func(r Row) bool { return r.Token > o.Token },
		func(r Row) bool { return r.Token == o.Token && r.revoked },
	} {
		if i := slices.IndexFunc(rows, rejects); i >= 0 {
			return &RejectedError{By: rows[i]}
		}
	}
	return nil
}

// readOrCreate creates the table only on demand, so that an account without that privilege can use an existing one.
func (s store) readOrCreate(ctx context.Context, condition string) ([]Row, error) {
	rows, err := s.read(ctx, condition)
	if err == nil || s.Dialect.Classify(err) == Conflict {
		return rows, err
	}
	create := s.define(ctx, s.Dialect.schema()) // in PostgreSQL, the loser of a race gets an error, so only the next read decides
	if s.Dialect.Classify(create) == Conflict {
		return nil, create
	}
	rows, err = s.read(ctx, condition)
	return rows, s.explainUnreadable(Table, err, create)
}

// publish stores the owner's token in the rows, in their order.
func (s store) publish(ctx context.Context, rows ...Row) (locked []Row, err error) {
	for _, r := range rows {
		switch {
		case r.Cluster == "":
			err = s.insert(ctx, r.Name)
		case r.Token < s.Token:
			locked, err = s.update(ctx, []string{r.Name}, s.expand(publishCondition, nil), s.expand(publishAssignment, nil))
		}
		if err != nil || len(locked) > 0 {
			break
		}
	}
	return locked, err
}

// revokeOverlaps revokes the owners of the first modulus among the overlaps. A key row is marked only after its owner row, because
// later claims skip it from then on.
func (s store) revokeOverlaps(ctx context.Context, overlaps []overlap) ([]Row, error) {
	modulus := overlaps[0].Modulus
	overlaps = slices.DeleteFunc(overlaps, func(o overlap) bool { return o.Modulus != modulus })
	revocable := s.expand(revokeCondition, values{"other_layout": decimal(layout(modulus))})
	for part := range slices.Chunk(overlaps, batch) {
		var ownerRows, keyRows []string
		for _, o := range part {
			ownerRows = append(ownerRows, s.ownerRow(o.Shard))
			keyRows = append(keyRows, o.Name)
		}
		for _, names := range [][]string{ownerRows, keyRows} {
			locked, err := s.update(ctx, names, revocable, revokeAssignment)
			if err != nil || len(locked) > 0 {
				return locked, err
			}
		}
	}
	return nil, nil
}
