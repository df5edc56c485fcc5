-- A shard relays the events whose hash, modulo its count, is its number. All events of a key thus have one shard, whatever the counts.
CREATE TABLE outbox (
    id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    key     text NOT NULL,
    payload jsonb NOT NULL,
    created timestamptz NOT NULL DEFAULT now(),
    hash    int GENERATED ALWAYS AS (('x' || left(md5(key), 7))::bit(28)::int) STORED
);

-- PostgreSQL sends a notification when the event commits. It carries the hash and not a shard, so it stays correct through a resize.
CREATE FUNCTION outbox_notify() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('outbox', NEW.hash::text);
    RETURN NULL;
END $$;
CREATE TRIGGER outbox_notify AFTER INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION outbox_notify();
