/**
 * Definitions that another version, or a dump and a restore, prints differently. The comparison of an upgrade's two clusters must not report any of
 * them as a difference. The script needs the role `app`.
 */
export const VARIETY = `CREATE EXTENSION citext; CREATE SCHEMA sales AUTHORIZATION app; GRANT EXECUTE ON FUNCTION pg_stat_reset TO app;
  CREATE ROLE clerk NOINHERIT CONNECTION LIMIT 5 VALID UNTIL '2100-01-01' IN ROLE pg_monitor; GRANT app TO clerk WITH ADMIN OPTION;
  ALTER ROLE clerk SET search_path = "$user", json, 'Odd One'; ALTER ROLE clerk SET datestyle = iso, dmy;
  CREATE FOREIGN DATA WRAPPER far; CREATE SERVER there FOREIGN DATA WRAPPER far OPTIONS (b '1', a '2');
  CREATE USER MAPPING FOR app SERVER there OPTIONS (password 'secret'); CREATE FOREIGN TABLE sales.remote (a int OPTIONS (c 'd')) SERVER there;
  SET ROLE app; SET search_path = sales, public;
  ALTER DEFAULT PRIVILEGES IN SCHEMA sales GRANT ALL ON TABLES TO clerk; ALTER DEFAULT PRIVILEGES REVOKE ALL ON FUNCTIONS FROM PUBLIC;
  CREATE TYPE state AS ENUM ('new', 'paid'); ALTER TYPE state ADD VALUE 'due' BEFORE 'paid'; CREATE TYPE span AS RANGE (subtype = float8);
  CREATE TYPE pair AS (a int, b text); CREATE DOMAIN code AS varchar(3) NOT NULL DEFAULT 'a' CHECK (VALUE IN ('a', 'b'));
  CREATE COLLATION plain FROM "C"; CREATE COLLATION german (provider = icu, locale = 'de');
  CREATE TEXT SEARCH CONFIGURATION words (COPY = english); CREATE TEXT SEARCH DICTIONARY few (TEMPLATE = simple, accept = false);
  CREATE TABLE bills (gone int, id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, state state DEFAULT 'new', mail citext CHECK (mail <> ''),
    twice int GENERATED ALWAYS AS (id * 2) STORED) PARTITION BY RANGE (id);
  CREATE TABLE early PARTITION OF bills FOR VALUES FROM (0) TO (9); ALTER TABLE bills DROP gone;
  CREATE INDEX ON bills (lower(mail), state) WHERE id > 0; CREATE TABLE items (id serial PRIMARY KEY, bill int REFERENCES bills);
  CREATE TABLE gifts (PRIMARY KEY (id)) INHERITS (items); ALTER TABLE items ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON items USING (true);
  CREATE TABLE kinds (id int PRIMARY KEY CHECK (id BETWEEN 1 AND 9 AND id <> 5), kind varchar(9) COLLATE plain CHECK (kind IN ('a', 'b''\\')),
    json json DEFAULT '{"a":  1}', at timestamptz DEFAULT '2020-01-01 00:00+03', lasts interval DEFAULT '1 day -2 min', during span DEFAULT '[0.1,1e30)',
    price money DEFAULT 1.5, raw bytea DEFAULT 'x', place point DEFAULT '(1,2)', page xml DEFAULT '<a/>', pairs pair[] DEFAULT '{"(1,é)"}',
    EXCLUDE USING gist (during WITH &&) WHERE (kind IN ('c', 'd'))) WITH (fillfactor = 70, toast.autovacuum_enabled = off);
  ALTER TABLE kinds ALTER kind SET STATISTICS 9, ALTER kind SET STORAGE MAIN, ALTER id SET (n_distinct = 5), CLUSTER ON kinds_pkey;
  CREATE INDEX ON kinds ((kind IN ('a', 'c')) DESC, substring(kind FROM 2) text_pattern_ops) INCLUDE (at) WHERE kind IN ('a', 'b');
  CREATE STATISTICS together ON id, kind FROM kinds; GRANT UPDATE (kind) ON kinds TO clerk WITH GRANT OPTION;
  CREATE POLICY known ON kinds AS RESTRICTIVE TO clerk, app USING (kind IN ('a', 'b') AND EXISTS (SELECT FROM items WHERE items.id = kinds.id));
  CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = sales, public AS 'BEGIN RETURN new; END';
  CREATE TRIGGER changed BEFORE UPDATE ON kinds FOR EACH ROW WHEN (new.kind IN ('a', 'b') AND old.id > 0) EXECUTE FUNCTION pass('x');
  CREATE TRIGGER inherited AFTER INSERT ON bills FOR EACH ROW EXECUTE FUNCTION pass();
  CREATE RULE kept AS ON DELETE TO kinds WHERE old.kind IN ('a', 'b') DO ALSO INSERT INTO items (id) SELECT id FROM gifts;
  CREATE PROCEDURE settle(a bool DEFAULT 'a'::varchar IN ('a', 'b')) LANGUAGE sql AS 'SELECT FROM bills';
  CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int); CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int);
  CREATE MATERIALIZED VIEW sums AS SELECT count(*) FROM bills; GRANT SELECT ON sums TO PUBLIC;
  CREATE VIEW paid AS SELECT id FROM bills; REVOKE ALL ON paid FROM PUBLIC;
  CREATE VIEW recent WITH (security_barrier) AS SELECT json::text, extract(year FROM at), 'x' AS mark FROM kinds WHERE kind IN ('a', 'b') UNION SELECT NULL, 1, 'y';
  INSERT INTO kinds (id, kind) VALUES (1, 'a'), (2, NULL); RESET ROLE; RESET search_path`
