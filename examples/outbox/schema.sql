-- A shard relays the events whose hash, modulo its count, is its number. All events of a key thus have one shard, whatever the counts.
CREATE TABLE outbox (
    id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key     text NOT NULL,
    payload jsonb NOT NULL,
    hash    int GENERATED ALWAYS AS (('x' || left(md5(key), 7))::bit(28)::int) STORED
);
