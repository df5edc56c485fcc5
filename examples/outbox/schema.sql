-- All events of a key have the same shard. The modulus must equal shardCount in relay.go.
CREATE TABLE outbox (
    id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key     text NOT NULL,
    payload jsonb NOT NULL,
    shard   int GENERATED ALWAYS AS (get_byte(decode(md5(key), 'hex'), 0) % 16) STORED
);
CREATE INDEX ON outbox (shard, id);
