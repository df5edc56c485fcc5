package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
)

// Confirm says for each of the owners whether its claim still stands: nil, a [*RejectedError], [ErrClaimLost] or [ErrTableReplaced]. The
// owners have the same group and modulus. It writes nothing, and takes no lock at the databases' default isolation levels.
//
// It reads the key rows of other counts too. A claim has several statements, so a failover can keep a successor's rows and lose its
// revocation of the predecessor. The transactions of both would then find their owner rows intact.
//
// The owners' own key rows show a successor whose claim is still waiting. Without them, an owner whose transactions overlap could keep
// its owner row locked, and so unchanged, for ever.
func Confirm(ctx context.Context, conn *sql.Conn, owners []*Owner) (results map[*Owner]error, err error) {
	// Drivers such as pgx prepare and keep each different text, so the same owners must always give the same statements.
	slices.SortFunc(owners, func(a, b *Owner) int { return strings.Compare(a.Shard, b.Shard) })
	results = make(map[*Owner]error, len(owners))
	err = owners[0].WithClaimer(ctx, conn, func(c Claimer) error {
		for part := range slices.Chunk(owners, batch) {
			own, others, err := c.store.readClaims(ctx, part)
			if err != nil && !c.store.Dialect.isMissingTable(err) {
				return err
			}
			for _, o := range part {
				results[o] = o.standing(own, others)
				if errors.Is(results[o], ErrClaimLost) {
					results[o] = cmp.Or(c.store.checkSame(ctx, o.table), ErrClaimLost)
				}
			}
		}
		return nil
	})
	return results, err
}

// readClaims returns the owners' rows by name, and the key rows of other counts that could concern any of the owners.
func (s store) readClaims(ctx context.Context, owners []*Owner) (own map[string]Row, others []overlap, err error) {
	var names []string
	lowest := s.Token
	for _, o := range owners {
		names = append(names, o.ownerRow(o.Shard), o.keyRow(o.Keys))
		lowest = min(lowest, o.Token)
	}
	group, layout := s.Group+":", s.keyRow(Keys{Modulus: s.Modulus})
	var readOnly bool
	statement := s.expand(readClaims, values{
		"rows": s.Dialect.list(names), "below": decimal(lowest),
		"from": s.Dialect.literal(group), "to": s.Dialect.literal(after(group)),
		"own_from": s.Dialect.literal(layout), "own_to": s.Dialect.literal(after(layout)),
	})
	rows, err := query(ctx, s.conn, statement, func(r *Row) []any { return []any{&r.Name, &r.Token, &r.revoked, &r.Cluster, &r.Worker, &readOnly} })
	if err != nil {
		return nil, nil, err
	}
	if readOnly {
		return nil, nil, errReadOnly
	}
	own = make(map[string]Row, len(owners))
	for _, r := range rows {
		if r.Name[len(s.Group)] == '/' || strings.HasPrefix(r.Name, layout) {
			own[r.Name] = r
			continue
		}
		keys, err := s.parseKeyRow(r.Name)
		if err != nil {
			return nil, nil, err
		}
		others = append(others, overlap{Row: r, Keys: keys})
	}
	return own, others, nil
}

func (o *Owner) standing(own map[string]Row, others []overlap) error {
	if !holdsRows {
		return nil
	}
	row, key := own[o.ownerRow(o.Shard)], own[o.keyRow(o.Keys)]
	if row.Name == "" || key.Name == "" {
		return ErrClaimLost
	}
	var rivals []Row
	for _, other := range others {
		if o.overlaps(other.Keys) && (!other.revoked || other.Token > o.Token) {
			rivals = append(rivals, other.Row)
		}
	}
	if err := o.rejection(append(rivals, row, key)); err != nil {
		return err
	}
	if row.Token < o.Token || key.Token < o.Token || len(rivals) > 0 {
		return ErrClaimLost
	}
	return nil
}
