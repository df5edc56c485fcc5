package sqlfence

import (
	"context"
	"database/sql"
)

// batch limits the rows that one statement names.
const batch = 500

// Row is an owner row or a key row.
type Row struct {
	Name            string
	Token           uint64
	Cluster, Worker string

	revoked bool
}

// store reads and writes rows for one owner, outside a transaction.
type store struct {
	*Owner

	conn *sql.Conn
}

func (s store) read(ctx context.Context, condition string) ([]Row, error) {
	return query(ctx, s.conn, s.expand(readRows, values{"condition": condition}), func(r *Row) []any {
		return []any{&r.Name, &r.Token, &r.revoked, &r.Cluster, &r.Worker}
	})
}

func (s store) exec(ctx context.Context, statement string, more values) error {
	_, err := s.conn.ExecContext(ctx, s.expand(statement, more))
	return err
}

// insert adds a row with the owner's token, unless a concurrent claim has just added it.
func (s store) insert(ctx context.Context, name string) error {
	unlessPresent := " ON CONFLICT DO NOTHING"
	if s.Dialect == MySQL {
		unlessPresent = " ON DUPLICATE KEY UPDATE epoch = epoch"
	}
	return s.exec(ctx, insertRow+unlessPresent, values{"row": s.Dialect.literal(name)})
}

// update changes those of the named rows that meet the condition, which the assignment must make false. It returns the rows that
// transactions have locked, instead of waiting for them: claims that waited could occupy every connection of a pool.
func (s store) update(ctx context.Context, names []string, condition, assignment string) (locked []Row, err error) {
	more := values{"rows": s.Dialect.list(names), "condition": condition, "assignment": assignment}
	switch s.Dialect {
	case PostgreSQL:
		err = s.exec(ctx, postgresUpdate, more)
	case MySQL:
		err = s.updateMySQL(ctx, more)
	case SQLite:
		err = s.exec(ctx, sqliteUpdate, more)
	}
	if err != nil {
		return nil, err
	}
	return s.read(ctx, s.isOneOf(names...)+" AND "+condition)
}

// overlap is a key row of another modulus that shares keys with the owner.
type overlap struct {
	Row
	Keys
}

// readOverlaps returns the overlapping key rows that are newer than the owner or not yet revoked. It jumps from one
// modulus to the next in the index, so that a claim does not read the rows of all other shards.
func (s store) readOverlaps(ctx context.Context) (all []overlap, sawOwnModulus bool, err error) {
	prefix := s.Group + ":"
	for from := prefix; ; {
		bounds := values{"from": s.Dialect.literal(from), "to": s.Dialect.literal(after(prefix))}
		next, err := query(ctx, s.conn, s.expand(readNextLayout, bounds), column[string])
		if err != nil || len(next) == 0 || next[0] < from {
			return all, sawOwnModulus, err
		}
		keys, err := s.parseKeyRow(next[0])
		if err != nil {
			return nil, false, err
		}
		if keys.Modulus == s.Modulus {
			sawOwnModulus = true
		} else {
			found, err := s.overlapsOf(ctx, keys.Modulus)
			if err != nil {
				return nil, false, err
			}
			all = append(all, found...)
		}
		from = after(s.keyRow(Keys{Modulus: keys.Modulus}))
	}
}

func (s store) overlapsOf(ctx context.Context, modulus uint64) (found []overlap, err error) {
	candidates := s.hasPrefix(s.keyRow(Keys{Modulus: modulus}))
	if names := s.overlappingShards(modulus, batch); names != nil {
		for i, shard := range names {
			names[i] = s.keyRow(Keys{Shard: shard, Modulus: modulus})
		}
		candidates = s.isOneOf(names...)
	}
	rows, err := s.read(ctx, candidates+" AND (claim = 0 OR epoch > "+decimal(s.Token)+")")
	for _, r := range rows {
		keys, err := s.parseKeyRow(r.Name)
		if err != nil {
			return nil, err
		}
		if s.overlaps(keys) && fencesOtherCounts {
			found = append(found, overlap{Row: r, Keys: keys})
		}
	}
	return found, err
}
