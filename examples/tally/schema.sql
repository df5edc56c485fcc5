-- A row stores its key's hash instead of a shard, so it fits any count. changed_in lets a new owner find what it has missed.
CREATE TABLE votes (candidate text PRIMARY KEY, hash numeric NOT NULL, count int NOT NULL, changed_in xid8 NOT NULL);
CREATE INDEX ON votes (changed_in);
