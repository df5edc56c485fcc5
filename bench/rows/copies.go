package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// dataset is the content of a source that is copied. It is created once, and serves all rounds.
type dataset struct {
	tables []tableData
	// bounds are the keys at which each table is split, if Weir copies it in spans.
	bounds []string

	source   *db
	checksum string
	// arrived has a condition for each span, which holds once the sink has the span's last row. Weir copies a span in key
	// order, and a subscription copies a table in one transaction.
	arrived []string
}

// tableData describes a table whose key is the column id. values computes row number i.
type tableData struct {
	columns, values string
	rows            int
}

func narrowTable(rows int) tableData {
	return tableData{values: "i, i % 1000, 'note of row ' || i", rows: rows}
}

// wideTable has rows of about 700 bytes, which are not stored in the order of their keys.
func wideTable(rows int) tableData {
	return tableData{
		columns: "id uuid PRIMARY KEY, owner bigint, created timestamptz, amount numeric(12,2), active boolean, title text, " +
			"tags text[], attributes jsonb, digest bytea, body text",
		values: "md5(i::text)::uuid, i % 5000, timestamptz '2025-01-01 00:00+00' + i * interval '1.5 s', i / 7.0, i % 2 = 0, 'title ' || i, " +
			"ARRAY['a', 'tag ' || i % 50], jsonb_build_object('n', i, 'kind', 'event', 'trace', md5(i::text)), " +
			"sha256(i::text::bytea), repeat(md5(i::text), 14)",
		rows: rows,
	}
}

// mixedDataset has pgbench's accounts, tellers and branches, and a wide table. A million accounts are pgbench's scale 10.
func mixedDataset(accounts int) *dataset {
	return &dataset{tables: []tableData{
		{"id integer PRIMARY KEY, bid integer, abalance integer, filler character(84)", "i, (i - 1) / 100000 + 1, 0, ''", accounts},
		{"id integer PRIMARY KEY, bid integer, tbalance integer, filler character(84)", "i, (i - 1) / 10 + 1, 0, NULL", 100},
		{"id integer PRIMARY KEY, bbalance integer, filler character(88)", "i, 0, NULL", 10},
		wideTable(accounts * 15 / 100),
	}}
}

func smallTables(tables int) *dataset {
	return &dataset{tables: slices.Repeat([]tableData{narrowTable(100)}, tables)}
}

func narrowInQuarters(rows int) *dataset {
	return &dataset{
		tables: []tableData{narrowTable(rows)},
		bounds: []string{fmt.Sprint(rows/4 + 1), fmt.Sprint(rows/2 + 1), fmt.Sprint(3*rows/4 + 1)},
	}
}

func wideInEighths(rows int) *dataset {
	d := &dataset{tables: []tableData{wideTable(rows)}}
	for digit := 2; digit < 16; digit += 2 {
		d.bounds = append(d.bounds, fmt.Sprintf("%x0000000-0000-0000-0000-000000000000", digit))
	}
	return d
}

// split returns the option of --table that splits a table at the bounds.
func (d *dataset) split() string { return ",at=" + strings.Join(d.bounds, ":") }

func (d *dataset) create(ctx context.Context, b *testbed) (err error) {
	var columns []string
	for _, t := range d.tables {
		columns = append(columns, t.columns)
	}
	d.source, err = b.newDB(ctx, source, len(columns), columns...)
	if err != nil {
		return err
	}
	b.filled = append(b.filled, d.source)
	for n, t := range d.tables {
		err := d.source.exec(ctx, fmt.Sprintf("INSERT INTO %s SELECT %s FROM generate_series(1, %d) i", tableName(n), t.values, t.rows))
		if err != nil {
			return err
		}
		if err := d.findLastRows(ctx, tableName(n)); err != nil {
			return err
		}
	}
	if err := d.source.exec(ctx, "VACUUM ANALYZE", "CHECKPOINT"); err != nil {
		return err
	}
	d.checksum, err = d.source.checksum(ctx)
	return err
}

func (d *dataset) findLastRows(ctx context.Context, table string) error {
	conditions := []string{"true"}
	for _, bound := range d.bounds {
		conditions = append(conditions, "id < '"+bound+"'")
	}
	for _, condition := range conditions {
		var last string
		query := fmt.Sprintf("SELECT id::text AS last FROM %s WHERE %s ORDER BY id DESC LIMIT 1", table, condition) //nolint:gosec // no input
		if err := d.source.pool.QueryRowContext(ctx, query).Scan(&last); err != nil {
			return fmt.Errorf("%s: %w", query, err)
		}
		d.arrived = append(d.arrived, fmt.Sprintf("EXISTS (SELECT 1 FROM %s WHERE id = '%s')", table, last))
	}
	return nil
}

// initialCopy measures from the command that starts replication until the sink has all rows.
func (d *dataset) initialCopy(ctx context.Context, b *testbed, r replicator, sink role) (figures, error) {
	if d.source == nil {
		if err := d.create(ctx, b); err != nil {
			return nil, err
		}
	}
	f := figures{}
	return f, b.withReplicator(ctx, r, d.source, sink, func(to *db) error {
		w, isWeir := r.(*weir)
		creates := isWeir && w.createsTables
		if creates {
			if err := to.dropTables(ctx); err != nil {
				return err
			}
		}
		began := time.Now()
		if err := r.start(ctx); err != nil {
			return err
		}
		if err := d.awaitCopy(ctx, to, creates); err != nil {
			return err
		}
		f["time"] = time.Since(began).Seconds()
		if isWeir {
			if err := w.checkStarts(); err != nil {
				return err
			}
		}
		return to.verify(ctx, d.checksum)
	})
}

// awaitCopy also waits for the keys of tables that Weir creates. Without them, each look for a row would scan its table.
func (d *dataset) awaitCopy(ctx context.Context, to *db, creates bool) error {
	var keys []string
	for n := 0; creates && n < to.tables; n++ {
		keys = append(keys, "EXISTS (SELECT FROM pg_index WHERE indisprimary AND indrelid = to_regclass('"+tableName(n)+"'))")
	}
	for _, condition := range append(keys, d.arrived...) {
		if err := to.await(ctx, condition); err != nil {
			return err
		}
	}
	return nil
}
