-- An index can replace the primary key if it has only ordinary NOT NULL columns, each once, and sorts them as a plain ORDER BY does.
-- Copies page through a table in that order, and would skip rows that only another collation or operator class tells apart.
SELECT candidate.indexrelid FROM pg_index candidate
WHERE candidate.indrelid = table_oid AND (candidate.indisprimary
	OR candidate.indisunique AND candidate.indimmediate AND candidate.indisvalid AND candidate.indpred IS NULL AND candidate.indnkeyatts = (
		SELECT count(DISTINCT indexed.attnum) FROM pg_attribute indexed, array_position(candidate.indkey::int2[], indexed.attnum) AS place
		WHERE indexed.attrelid = candidate.indrelid AND place < candidate.indnkeyatts AND indexed.attnotnull AND indexed.attgenerated = ''
			AND candidate.indoption[place] = 0 AND candidate.indcollation[place] = indexed.attcollation
			AND EXISTS (SELECT FROM pg_opclass class, pg_type operand, pg_type stored
				WHERE class.oid = candidate.indclass[place] AND operand.oid = class.opcintype AND stored.oid = indexed.atttypid
					AND class.opcdefault AND (operand.typtype = 'p' OR operand.oid IN (stored.oid, stored.typbasetype)
						OR operand.oid = 'text'::regtype AND 'varchar'::regtype::oid IN (stored.oid, stored.typbasetype))
				OFFSET 0)))
ORDER BY candidate.indisprimary DESC, candidate.indisreplident DESC, candidate.indnkeyatts, candidate.indkey::int2[], candidate.indexrelid
LIMIT 1
