package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// traitsOfTable is an expression for the [replica.Traits] of the relation c, as JSON. If the user has partitioned a replica, its
// rows are in the files of the partitions. pg_partition_tree would lock those.
const traitsOfTable = `json_build_object(
	'Storage', CASE WHEN c.relkind <> 'p' THEN ARRAY[concat_ws(' ', 'file', c.oid, c.relfilenode)] ELSE ARRAY(
		WITH RECURSIVE tree (id) AS (SELECT c.oid UNION ALL SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id)
		SELECT concat_ws(' ', 'file', id, (SELECT relfilenode FROM pg_class WHERE oid = id)) FROM tree ORDER BY id) END,
	'Definition', ARRAY(SELECT concat_ws(' ', 'column', attnum, atttypid, atttypmod, attname) FROM pg_attribute
		WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum))::text`

// Traits implements [replica.Tables].
func (tables) Traits(ctx context.Context, tx sqltoken.Tx, table string) (traits replica.Traits, err error) {
	var text string
	schema, name := splitTable(table)
	err = tx.QueryRowContext(ctx, "SELECT coalesce((SELECT "+traitsOfTable+" FROM pg_class c WHERE c.oid = "+oid+"), '{}')", schema, name).Scan(&text)
	if err == nil {
		err = json.Unmarshal([]byte(text), &traits)
	}
	return traits, err
}

// outlinesQuery gives each table a version, which consists of the ids of the transactions that have written its catalog rows.
const outlinesQuery = `SELECT nspname::text, relname::text, c.oid::bigint, relfilenode::bigint, relkind = 'p', concat_ws('/', c.oid, c.xmin,
		ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum),
		ARRAY(SELECT xmin FROM pg_index WHERE indrelid = c.oid AND indisunique ORDER BY indexrelid)),
	(SELECT coalesce(json_agg(json_build_array(s.nspname, p.relname) ORDER BY inhseqno), '[]')::text
		FROM pg_inherits JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace s ON s.oid = p.relnamespace WHERE inhrelid = c.oid),
	` + traitsOfTable + `
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p', 'f', 'v') AND relpersistence <> 't' AND c.oid >= 16384`

// Outlines implements [replica.Tables].
func (tables) Outlines(ctx context.Context, tx sqltoken.Tx) (all map[string]*replica.Outline, err error) {
	rows, err := tx.QueryContext(ctx, outlinesQuery)
	if err != nil {
		return nil, fmt.Errorf("list the tables: %w", err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	all = map[string]*replica.Outline{}
	for rows.Next() {
		var o replica.Outline
		var text, traits string
		var parents [][2]string
		if err := rows.Scan(&o.Table.Schema, &o.Table.Name, &o.ID, &o.File, &o.Partitioned, &o.Version, &text, &traits); err != nil {
			return nil, err
		}
		if err := errors.Join(json.Unmarshal([]byte(text), &parents), json.Unmarshal([]byte(traits), &o.Traits)); err != nil {
			return nil, err
		}
		for _, parent := range parents {
			o.Parents = append(o.Parents, joinTable(parent[0], parent[1]))
		}
		all[joinTable(o.Table.Schema, o.Table.Name)] = &o
	}
	return all, rows.Err()
}
