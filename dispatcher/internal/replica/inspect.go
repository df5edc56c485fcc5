package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// TablesWithRows predicts what the first claim of each table's copy would find. foreign lists the tables that have rows
// which the changefeed did not write. own lists those that it has replicated earlier, even if they are empty. It writes
// nothing.
func (s *Sink) TablesWithRows(
	ctx context.Context, uri, cluster, changefeed string, tables []dispatcher.TableName,
) (foreign, own []dispatcher.TableName, err error) {
	err = s.administer(uri, func(d *Database, fence sqltoken.Config) (err error) {
		foreign, own, err = d.TablesWithRows(ctx, fence, cluster, changefeed, tables)
		return err
	})
	return foreign, own, err
}

// Leftovers lists the replicas of a removed changefeed, and describes its metadata rows. With clean, it also deletes that
// metadata, except that it only releases fence rows, so that stale tokens are still rejected. It never deletes replicas or
// the ledger.
func (s *Sink) Leftovers(ctx context.Context, uri, cluster, changefeed string, clean bool) (replicas, metadata []string, err error) {
	err = s.administer(uri, func(d *Database, fence sqltoken.Config) (err error) {
		replicas, metadata, err = d.Leftovers(ctx, fence, cluster, changefeed, clean)
		return err
	})
	return replicas, metadata, err
}

func (s *Sink) administer(uri string, use func(*Database, sqltoken.Config) error) error {
	server, err := s.resolve(uri)
	if err != nil {
		return err
	}
	pool := newPool(server, &s.cfg)
	err = use(server.Database, sqltoken.Config{DB: pool.unpooled, Dialect: server.Dialect, GaveUp: server.GaveUp})
	if err != nil {
		err = pool.translateError(err)
	}
	return errors.Join(err, pool.Close())
}

// inspect calls use with a connection and the metadata tables that exist.
func (d *Database) inspect(ctx context.Context, fence sqltoken.Config, use func(tx sqltoken.Tx, has map[string]bool) error) error {
	conn, err := fence.DB.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }() // each statement has committed
	has := make(map[string]bool)
	for _, table := range append(recordTables(), sqltoken.FenceTable, TablesTable) {
		var exists bool
		if err := conn.QueryRowContext(ctx, d.MetadataExists, table).Scan(&exists); err != nil {
			return fmt.Errorf("look for table %s: %w", table, err)
		}
		has[table] = exists
	}
	usable, err := d.barriersUsable(ctx, conn)
	if err != nil {
		return err
	}
	has[BarrierTable] = has[BarrierTable] && usable
	return use(conn, has)
}

// recordTables lists the metadata tables whose rows name their changefeed and can be deleted with it.
func recordTables() []string {
	return []string{DDLTable, SyncPointTable, BarrierTable, BegunTable, GapTable}
}

// TablesWithRows implements [Sink.TablesWithRows] for any database.
func (d *Database) TablesWithRows(
	ctx context.Context, fence sqltoken.Config, cluster, changefeed string, tables []dispatcher.TableName,
) (foreign, own []dispatcher.TableName, err error) {
	spec := &dispatcher.SinkSpec{Cluster: cluster, Changefeed: changefeed}
	err = d.inspect(ctx, fence, func(tx sqltoken.Tx, has map[string]bool) error {
		for _, table := range tables {
			name, err := d.Table(table)
			if err != nil {
				continue // CheckTables reports it
			}
			var found occupant
			if has[TablesTable] && has[sqltoken.FenceTable] {
				found, err = d.occupant(ctx, tx, spec, name, table.Ref(), has[GapTable])
			} else {
				found.exists, found.rows, err = d.exists(ctx, tx, name)
			}
			switch {
			case err != nil:
				return err
			case found.own:
				own = append(own, table)
			case found.rows:
				foreign = append(foreign, table)
			}
		}
		return nil
	})
	return foreign, own, err
}

const ofChangefeed = " WHERE cluster = ? AND changefeed = ?"

// Leftovers implements [Sink.Leftovers] for any database.
func (d *Database) Leftovers(
	ctx context.Context, fence sqltoken.Config, cluster, changefeed string, clean bool,
) (replicas, metadata []string, err error) {
	l := leftovers{db: d, spec: &dispatcher.SinkSpec{Cluster: cluster, Changefeed: changefeed}}
	if err := d.inspect(ctx, fence, func(tx sqltoken.Tx, has map[string]bool) error { return l.find(ctx, tx, has) }); err != nil {
		return nil, nil, err
	}
	if clean && len(l.metadata) > 0 {
		// Release the fence rows first, so that no surviving writer can add metadata after the deletion.
		_, err = sqltoken.Release(ctx, fence, cluster, changefeed)
		if err == nil {
			err = d.inspect(ctx, fence, func(tx sqltoken.Tx, has map[string]bool) error { return l.remove(ctx, tx, has) })
		}
	}
	return l.replicas, l.metadata, err
}

type leftovers struct {
	db                             *Database
	spec                           *dispatcher.SinkSpec
	registered, replicas, metadata []string
	sources                        []fsm.TableRef // of registered
}

func (l *leftovers) find(ctx context.Context, tx sqltoken.Tx, has map[string]bool) error {
	if !has[TablesTable] || !has[sqltoken.FenceTable] {
		return nil
	}
	for _, table := range append([]string{sqltoken.FenceTable}, recordTables()...) {
		if !has[table] {
			continue
		}
		query, n := "SELECT count(*) FROM "+table+ofChangefeed, 0
		if table == sqltoken.FenceTable {
			query += " AND released = 0"
		}
		if err := tx.QueryRowContext(ctx, l.db.sql(query), l.spec.Cluster, l.spec.Changefeed).Scan(&n); err != nil {
			return fmt.Errorf("count the rows in %s: %w", table, err)
		}
		l.describe(n, table)
	}
	err := l.findReplicas(ctx, tx, has[GapTable])
	l.describe(len(l.registered), TablesTable)
	return err
}

func (l *leftovers) describe(rows int, table string) {
	switch {
	case rows == 1:
		l.metadata = append(l.metadata, "1 row in "+table)
	case rows > 1:
		l.metadata = append(l.metadata, fmt.Sprintf("%d rows in %s", rows, table))
	}
}

// findReplicas finds the registered tables that no other changefeed has claimed since.
func (l *leftovers) findReplicas(ctx context.Context, tx sqltoken.Tx, tracked bool) error {
	var names []string
	err := l.db.eachRow(ctx, tx, "SELECT table_name FROM "+sqltoken.FenceTable+" GROUP BY table_name "+
		"HAVING count(*) = count(CASE WHEN cluster = ? AND changefeed = ? THEN 1 END)", []any{l.spec.Cluster, l.spec.Changefeed},
		func(rows *sql.Rows) error {
			names = append(names, "")
			return rows.Scan(&names[len(names)-1])
		})
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		reg, err := l.db.registered(ctx, tx, name)
		if err != nil {
			return err
		}
		if exact, _ := l.db.Table(dispatcher.TableName(reg.source)); reg.source == (fsm.TableRef{}) || exact != name {
			continue
		}
		found, err := l.db.occupant(ctx, tx, l.spec, name, reg.source, tracked)
		if err != nil {
			return err
		}
		l.registered = append(l.registered, name)
		l.sources = append(l.sources, reg.source)
		if isStaged(found.gaps) {
			l.metadata = append(l.metadata, "the staging table "+l.db.gaps(tx, l.spec, reg.source).stagingName())
		}
		if found.own {
			l.replicas = append(l.replicas, name)
		}
	}
	return nil
}

func (l *leftovers) remove(ctx context.Context, tx sqltoken.Tx, has map[string]bool) error {
	for i, name := range l.registered {
		if err := l.db.gaps(tx, l.spec, l.sources[i]).dropStaging(ctx, name); err != nil {
			return err
		}
	}
	for _, name := range l.registered {
		if err := l.db.exec(ctx, tx, "DELETE FROM "+TablesTable+" WHERE name = ?", name); err != nil {
			return err
		}
	}
	for _, table := range recordTables() {
		if !has[table] {
			continue
		}
		if err := l.db.exec(ctx, tx, "DELETE FROM "+table+ofChangefeed, l.spec.Cluster, l.spec.Changefeed); err != nil {
			return err
		}
	}
	return nil
}
