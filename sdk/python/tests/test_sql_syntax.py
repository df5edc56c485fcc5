import json
from pathlib import Path

import pytest

from weir._sql import mysql_filter
from weir._sql.syntax import MYSQL, POSTGRES, SQLITE

VECTORS = json.loads((Path(__file__).parents[3] / "shards/internal/sqltext/testdata/mysql.json").read_bytes())
FUNCTION = "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END"


@pytest.mark.parametrize("syntax", [POSTGRES[False], SQLITE])
@pytest.mark.parametrize("sql, ending", [
    ("commit", "COMMIT"),
    (b";\n Rollback;", "ROLLBACK"),
    ("-- it's over\n/* ' */COMMIT/**/AND CHAIN", "COMMIT"),
    ("SELECT 'it''s', \"'\"; ROLLBACK; SELECT ''", "ROLLBACK"),
    ("ROLLBACK /* TO s */", "ROLLBACK"),
    ("ROLLBACK /* all the way */ TO s", None),
    ("SELECT '; COMMIT', \"; COMMIT\" -- ; COMMIT", None),
    ("/* hint */ SELECT commit, CASE WHEN a THEN b END FROM rollback", None),
    ("", None),
])
def test_every_database(syntax, sql, ending):
    assert syntax.ending(sql) == ending


@pytest.mark.parametrize("syntax, sql, ending", [
    (POSTGRES[False], "abort", "ABORT"),
    (POSTGRES[False], "PREPARE TRANSACTION 'x'", "PREPARE"),
    (POSTGRES[False], "PREPARE p AS SELECT 1", None),
    (POSTGRES[False], "/* /* */ ' */ END --'", "END"),
    (POSTGRES[False], "DO $a$ BEGIN PERFORM $$;$$; END $a$", None),
    (POSTGRES[False], "SELECT 1 a$$; END; SELECT 1 b$$", "END"),
    (POSTGRES[False], r"SELECT '\'; END --'", "END"),
    (POSTGRES[True], r"SELECT '\'; END --'", None),
    (POSTGRES[False], r"SELECT E'''\''; END --'", "END"),
    (POSTGRES[False], "SELECT E'a'\n'\\''; END --'", "END"),
    (POSTGRES[False], FUNCTION, None),
    (POSTGRES[False], FUNCTION + "; END", "END"),
    (SQLITE, "\ufeffEND TRANSACTION", "END"),
    (SQLITE, "CREATE TRIGGER t AFTER DELETE ON a BEGIN SELECT 1; END;", None),
])
def test_one_database(syntax, sql, ending):
    assert syntax.ending(sql) == ending


@pytest.mark.parametrize("sql, word", [
    ("SELECT \"update\", 'x; DELETE ' FROM t FOR UPDATE;", None),
    ("(select 1 for no key update) union (select 2)", None),
    ("/* DELETE */ WITH a AS (SELECT 1) TABLE a", None),
    ("SET TIME ZONE 'UTC'", None),
    ("-- SELECT\nupdate t set v = 1", "UPDATE"),
    ("SELECT 1; TRUNCATE t", "TRUNCATE"),
    ("SELECT * INTO u FROM t", "SELECT"),
    ("WITH a AS (DELETE FROM t RETURNING v) SELECT * FROM a", "WITH"),
    ("EXPLAIN ANALYZE UPDATE t SET v = 1", "EXPLAIN"),
    (b"CALL p()", "CALL"),
])
def test_writes_are_told_from_reads(sql, word):
    assert POSTGRES[False].writing(sql) == word


@pytest.mark.parametrize("backslashes, sql, word", [
    (True, "# DELETE\nSELECT 1", None),
    (True, "/*!50000 DELETE FROM t */", "DELETE"),
    (True, r"SELECT '\'; TRUNCATE t; #'", None),
    (False, r"SELECT '\'; TRUNCATE t; #'", "TRUNCATE"),
])
def test_writes_are_found_in_the_syntax_of_mysql(backslashes, sql, word):
    assert MYSQL[backslashes].writing(sql) == word


@pytest.mark.parametrize("vector", VECTORS["statements"], ids=lambda vector: vector["text"])
def test_mysql_has_the_statement_filter_of_go(vector):
    assert mysql_filter.may_end(vector["text"], several=False) == vector["alone"]
    assert mysql_filter.may_end(vector["text"], several=True) == vector["several"]


@pytest.mark.parametrize("vector", VECTORS["errors"], ids=lambda vector: str(vector["number"]))
def test_mysql_survives_the_same_errors_as_in_go(vector):
    assert mysql_filter.survives(vector["number"], vector["state"], survives_timeouts=False) == vector["survives"]
