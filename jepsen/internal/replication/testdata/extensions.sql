-- Written by hand, because few recorded migrations use the types of extensions. The test creates the extensions.

-- migration: initial
CREATE DOMAIN email AS citext CHECK (VALUE LIKE '%@%');
CREATE DOMAIN cents AS numeric(10, 2);
CREATE TABLE members (handle citext PRIMARY KEY, hits int, mail email, balance cents, labels hstore);
CREATE TABLE folders (path ltree, owner citext, hits int, PRIMARY KEY (owner, path));
INSERT INTO members SELECT CASE n % 2 WHEN 0 THEN 'User' ELSE 'user' END || n, 0, 'U' || n || '@Example.org', n / 4.0, hstore('n', n::text) FROM generate_series(1, 200) n;
INSERT INTO folders SELECT ('top.n' || n)::ltree, CASE n % 3 WHEN 0 THEN 'Ann' WHEN 1 THEN 'ann' ELSE 'Bob' END, 0 FROM generate_series(1, 200) n;

-- migration: change the case of keys
UPDATE members SET handle = upper(handle) WHERE balance < 10;
UPDATE folders SET owner = lower(owner);

-- migration: add columns with defaults
ALTER TABLE members ADD nick citext DEFAULT 'NoBody', ADD home ltree DEFAULT 'top.home', ADD aliases citext[] DEFAULT '{A,b}';

-- migration: widen a domain
CREATE DOMAIN fine AS numeric(14, 6);
ALTER TABLE members ALTER balance TYPE fine;
UPDATE members SET balance = 0.004321 WHERE handle = 'user1';

-- migration: generated column
ALTER TABLE folders ADD depth int GENERATED ALWAYS AS (nlevel(path)) STORED;
INSERT INTO folders (path, owner, hits) VALUES ('a.b.c', 'Cy', 0);

-- migration: extension type to text
ALTER TABLE members ALTER handle TYPE text;
INSERT INTO members (handle, hits) VALUES ('uSeR2', 0), ('UsEr2', 0);

-- migration: table with a domain as its key
CREATE TABLE invitations (mail email PRIMARY KEY, hits int);
INSERT INTO invitations SELECT 'Guest' || n || '@example.org', 0 FROM generate_series(1, 100) n;
UPDATE invitations SET mail = lower(mail) WHERE mail LIKE 'guest1%';

-- migration: text to extension type
ALTER TABLE invitations ADD sender text DEFAULT 'Ann';
ALTER TABLE invitations ALTER sender TYPE citext;

-- migration: stop generating a column
ALTER TABLE folders ALTER depth DROP EXPRESSION;
UPDATE folders SET depth = -1 WHERE owner = 'BOB';
