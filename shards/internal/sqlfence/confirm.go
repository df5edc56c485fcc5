package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"slices"
)

var errReplica = errors.New("the database is a read-only replica, which may not have seen a successor's claim")

// Confirm says for each of the owners whether its claim still stands: nil, a [*RejectedError] or [ErrClaimLost]. The owners have the same
// group and modulus. It writes nothing, and takes no lock at the databases' default isolation levels.
//
// It reads the key rows of other counts too. A claim has several statements, so a failover can keep a successor's rows and lose its
// revocation of the predecessor. The transactions of both would then find their owner rows intact.
func Confirm(ctx context.Context, conn *sql.Conn, owners []*Owner) (results []error, err error) {
	err = owners[0].WithClaimer(ctx, conn, func(c Claimer) error {
		for part := range slices.Chunk(owners, batch) {
			own, others, err := c.store.readClaims(ctx, part)
			if err != nil {
				return err
			}
			for _, o := range part {
				results = append(results, o.standing(own, others))
			}
		}
		return nil
	})
	return results, err
}

// readClaims returns the owner rows by name, and the key rows of other counts that could concern any of the owners.
func (s store) readClaims(ctx context.Context, owners []*Owner) (own map[string]Row, others []overlap, err error) {
	var names []string
	lowest := s.Token
	for _, o := range owners {
		names = append(names, o.ownerRow(o.Shard))
		lowest = min(lowest, o.Token)
	}
	group, layout := s.Group+":", s.keyRow(Keys{Modulus: s.Modulus})
	var replica bool
	statement := s.expand(readClaims, values{
		"rows": s.Dialect.list(names), "below": decimal(lowest), "replica": s.Dialect.isReplica(),
		"from": s.Dialect.literal(group), "to": s.Dialect.literal(after(group)),
		"own_from": s.Dialect.literal(layout), "own_to": s.Dialect.literal(after(layout)),
	})
	rows, err := query(ctx, s.conn, statement, func(r *Row) []any { return []any{&r.Name, &r.Token, &r.revoked, &r.Cluster, &r.Worker, &replica} })
	if err != nil {
		return nil, nil, err
	}
	if replica {
		return nil, nil, errReplica
	}
	own = make(map[string]Row, len(owners))
	for _, r := range rows {
		if r.Name[len(s.Group)] == '/' {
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

func (d Dialect) isReplica() string {
	return map[Dialect]string{PostgreSQL: "pg_is_in_recovery()", MySQL: "CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')", SQLite: "0"}[d]
}

func (o *Owner) standing(own map[string]Row, others []overlap) error {
	if !holdsRows {
		return nil
	}
	row, found := own[o.ownerRow(o.Shard)]
	if !found {
		return ErrClaimLost
	}
	rows := []Row{row}
	for _, other := range others {
		if o.overlaps(other.Keys) && (!other.revoked || other.Token > o.Token) {
			rows = append(rows, other.Row)
		}
	}
	if err := o.rejection(rows); err != nil {
		return err
	}
	if row.Token < o.Token || len(rows) > 1 {
		return ErrClaimLost
	}
	return nil
}
