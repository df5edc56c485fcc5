CREATE TABLE orders (
    id    bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    item  text NOT NULL,
    created timestamptz NOT NULL DEFAULT now(),
    shard int GENERATED ALWAYS AS (id % 4) STORED
);
CREATE INDEX ON orders (shard, id);
CREATE TABLE archive (id bigint NOT NULL, item text NOT NULL);
