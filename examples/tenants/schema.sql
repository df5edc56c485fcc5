-- A tenant who leaves keeps its row, so that its name is never used again.
CREATE TABLE tenants (
    name      text PRIMARY KEY,
    signed_up timestamptz NOT NULL DEFAULT now(),
    departed  boolean NOT NULL DEFAULT false,
    zone      text NOT NULL DEFAULT 'UTC'
);

-- The outbox. An event stays after its delivery, and is billed in the period that invoiced_at ends.
CREATE TABLE events (
    id          bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    tenant      text NOT NULL,
    payload     text NOT NULL,
    created     timestamptz NOT NULL DEFAULT now(),
    delivered   boolean NOT NULL DEFAULT false,
    invoiced_at timestamptz
);
CREATE INDEX ON events (tenant, id) WHERE NOT delivered;
CREATE INDEX ON events (tenant) WHERE invoiced_at IS NULL AND delivered;

-- PostgreSQL sends a notification when the event commits, which wakes its tenant.
CREATE FUNCTION events_notify() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('events', NEW.tenant);
    RETURN NULL;
END $$;
CREATE TRIGGER events_notify AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION events_notify();

-- This table has no unique key, to show that the schedule alone prevents a second invoice for a period.
CREATE TABLE invoices (
    tenant       text NOT NULL,
    period_start timestamptz NOT NULL,
    period_end   timestamptz NOT NULL,
    events       int NOT NULL
);
