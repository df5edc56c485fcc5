CREATE TABLE views (
    page  text PRIMARY KEY,
    count bigint NOT NULL
);
