-- An entry of the log is a change to a key, or else the name of a barrier.
CREATE TABLE log (pos bigint PRIMARY KEY, key bigint NOT NULL DEFAULT 0, val bigint NOT NULL DEFAULT 0, barrier text NOT NULL DEFAULT '');
CREATE TABLE offsets (partition int PRIMARY KEY, pos bigint NOT NULL);
-- These two tables have no unique key, so anything that is written twice shows.
CREATE TABLE applied (pos bigint, key bigint, val bigint);
CREATE TABLE checkpoints (name text, offsets jsonb, changes bigint, total bigint);

-- The lock makes positions visible in order, as in any real log. A procedure in plain SQL would take the lock of its INSERT first,
-- so that two calls could deadlock.
CREATE PROCEDURE changes(n int) LANGUAGE plpgsql AS $$ BEGIN
	LOCK log IN EXCLUSIVE MODE;
	INSERT INTO log (pos, key, val) SELECT last + i, random() * 1000, random() * 100
	FROM (SELECT coalesce(max(pos), 0) AS last FROM log) AS l, generate_series(1, n) AS i;
END $$;
CREATE PROCEDURE barrier(name text) LANGUAGE plpgsql AS $$ BEGIN
	LOCK log IN EXCLUSIVE MODE;
	INSERT INTO log (pos, barrier) SELECT coalesce(max(pos), 0) + 1, name FROM log;
END $$;
