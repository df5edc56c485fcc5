CREATE TABLE votes (id bigserial PRIMARY KEY, shard text NOT NULL, candidate text NOT NULL);
CREATE INDEX ON votes (shard, id);
