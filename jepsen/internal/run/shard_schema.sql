-- The database of the workloads for shard groups.

CREATE TABLE writes (shard text, token bigint, worker text);

-- A deferred trigger numbers each write when its transaction commits. A number from the time of the INSERT would hide a stale
-- owner that inserts before its successor and commits after it.
CREATE TABLE commits (id bigserial PRIMARY KEY, shard text, token bigint, worker text, at timestamptz DEFAULT clock_timestamp());

CREATE FUNCTION record_commit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO commits (shard, token, worker) VALUES (NEW.shard, NEW.token, NEW.worker);
	RETURN NULL;
END $$;

CREATE CONSTRAINT TRIGGER record_commit AFTER INSERT ON writes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION record_commit();

-- All kinds of workers must fence each other, so all use the table of package shardsql. It is created here because the first
-- writer may not be a Go worker.
CREATE TABLE weir_shard_fence (
	table_name text COLLATE "C", start_key bytea, end_key bytea, epoch bigint, claim bigint, cluster text, changefeed text, run bigint,
	resume_ts text, resume_stage smallint, session text, released smallint,
	PRIMARY KEY (table_name, start_key)
);

-- write returns false if check_token is set and the shard has a newer token. The commands under weir run use that check, and the other
-- workers leave it to their library. The rows that it writes have no layout in the column run, as the oldest stored rows have none.
CREATE FUNCTION write(group_name text, shard text, token bigint, worker text, check_token boolean) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	name text := group_name || '/' || shard;
BEGIN
	IF check_token THEN
		INSERT INTO weir_shard_fence AS fence VALUES (name, '', NULL, token, 0, 'jepsen', group_name, 0, '0', 0, worker, 0)
		ON CONFLICT (table_name, start_key) DO UPDATE SET epoch = token, claim = 0, run = 0, session = worker
		WHERE (fence.epoch, fence.claim) <= (token, 0);
		IF NOT FOUND THEN
			RETURN false;
		END IF;
	END IF;
	INSERT INTO writes VALUES (shard, token, worker);
	RETURN true;
END $$;

-- The outbox of the workload shard-resize. One producer adds the events, so their ids commit in order.
CREATE TABLE produced (id bigserial PRIMARY KEY, key int);
CREATE TABLE outbox (id bigint PRIMARY KEY, key int);
CREATE TABLE delivered (n bigserial PRIMARY KEY, id bigint, key int);

CREATE FUNCTION produce(keys int) RETURNS void LANGUAGE sql AS $$
	WITH events AS (INSERT INTO produced (key) SELECT generate_series(0, keys - 1) RETURNING id, key)
	INSERT INTO outbox SELECT id, key FROM events
$$;

-- relay delivers the batch that the owner's previous transaction has read, and returns the next. It does not look whether the events
-- are still due, so only the fence keeps a stale owner from repeating them. It drops a batch from before a failover, which may
-- have lost the events or the deliveries before them.
CREATE FUNCTION relay(batch jsonb, shard_number int, shard_count int) RETURNS jsonb LANGUAGE sql AS $$
	INSERT INTO delivered (id, key) SELECT id, key FROM jsonb_to_recordset(batch) AS e(id bigint, key int, server timestamptz)
	WHERE server = pg_postmaster_start_time() ORDER BY id;
	DELETE FROM outbox WHERE id IN (SELECT id FROM jsonb_to_recordset(batch) AS e(id bigint, server timestamptz) WHERE server = pg_postmaster_start_time());
	SELECT coalesce(jsonb_agg(next), '[]')
	FROM (SELECT id, key, pg_postmaster_start_time() AS server FROM outbox WHERE key % shard_count = shard_number ORDER BY id LIMIT 200) next;
$$;

-- The events that owners read with a cursor. shard is the key, and a late event has committed after a higher id of its key.
CREATE TABLE events (id bigserial PRIMARY KEY, shard int, late boolean);

-- The checker also needs the events that were deleted.
CREATE TABLE deleted_events (LIKE events);
CREATE VIEW all_events AS TABLE events UNION ALL TABLE deleted_events;

-- delete_handled deletes a share of the handled events at random, so that old and new ones go, and leave gaps.
CREATE FUNCTION delete_handled(share float) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	WITH gone AS (DELETE FROM events WHERE id IN (SELECT id FROM events JOIN handled USING (id) WHERE random() < share) RETURNING *)
	INSERT INTO deleted_events TABLE gone;
END $$;

CREATE TABLE handled (id bigint, worker text);
CREATE INDEX ON handled (id);
-- A row for each batch that the cursor has held back.
CREATE TABLE waits (worker text);

CREATE FUNCTION next_events(number int, count int, after bigint, OUT ids bigint[], OUT keys int[]) LANGUAGE sql AS $$
	SELECT coalesce(array_agg(id ORDER BY id), '{}'), coalesce(array_agg(shard ORDER BY id), '{}')
	FROM (SELECT id, shard FROM events WHERE shard % count = number AND id > after ORDER BY id LIMIT 200) next
$$;

CREATE FUNCTION handle(worker text, taken bigint[], held_back boolean) RETURNS void LANGUAGE sql AS $$
	INSERT INTO handled SELECT unnest(taken), worker;
	INSERT INTO waits SELECT worker WHERE held_back;
$$;
