"""Notices state that a real commit would end, but that outlives a session's commit inside an atomic block.

A loop that commits each row would otherwise write the next one as the last row's tenant, or copy a staging table twice.
State that the connection has set outside any session is meant to last for the whole block.
"""

import re
from collections.abc import Mapping
from typing import NoReturn

from weir._sql.block import Block, session_error
from weir._sql.dialects import PostgreSQL
from weir._sql.uncommitted import may_write

SCHEMA_MAP = "schema_translate_map"
_SET_LOCAL = r'(?:^|;|\*/|\n)[ \t]*set\s+local\s+"?(?=\w)'
_SET_CONFIG = r"\bset_config\s*\((?![^()]*,\s*false\s*\))\s*'?"
_SETTING = re.compile(rf"(?:{_SET_LOCAL}|{_SET_CONFIG})([\w.]*)")
# These affect only speed and durability.
_HARMLESS = re.compile(r"\w+_(timeout|mem|cost)|enable_\w+|jit|synchronous_commit|application_name")
# The catalog does not show ON COMMIT, and the table may be as old as the connection.
_TEMPORARY_WRITES = """SELECT relname::text FROM pg_locks JOIN pg_class ON pg_class.oid = relation
    WHERE pg_my_temp_schema() <> 0 AND relnamespace = pg_my_temp_schema() AND relkind = 'r' AND pid = pg_backend_pid()
    AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock')"""


class LocalState:
    def __init__(self, block: Block) -> None:
        self._block = block
        self._is_postgresql = isinstance(block.link, PostgreSQL)
        self._has_committed = False
        self._leftover_settings: set[str] = set()
        self._current_settings: set[str] = set()  # of the session's open transaction
        self._outer_settings: set[str] = set()  # of the connection's

    def note_schema_map(self, in_session: bool) -> None:
        """On an engine, a session's next transaction has a new Connection. One that the application holds keeps it."""
        if in_session:
            self._current_settings.add(SCHEMA_MAP)
        else:
            self._leftover_settings.discard(SCHEMA_MAP)

    def note_statement(self, sql: str, parameters: object, in_session: bool) -> None:
        if self._is_postgresql and (names := _local_settings(sql, parameters)):
            settings = self._current_settings if in_session else self._outer_settings
            settings.update(names)
        elif (self._has_committed or self._leftover_settings) and may_write(sql):
            if self._is_postgresql and self._has_committed:
                self._block.last_check = self._check_temporary_tables
            for name in self._leftover_settings - self._current_settings - self._outer_settings:
                self._reject(f"the local setting {name}")

    def note_commit(self) -> None:
        self._has_committed = True
        self._leftover_settings |= {name for name in self._current_settings if not _HARMLESS.fullmatch(name)}
        self._outer_settings -= self._current_settings

    def note_end(self) -> None:
        self._leftover_settings |= self._current_settings & {SCHEMA_MAP}  # no rollback undoes it
        self._current_settings.clear()

    def _check_temporary_tables(self) -> None:
        for table, in self._block.link.query(_TEMPORARY_WRITES):
            self._reject(f"the temporary table {table}")

    def _reject(self, state: str) -> NoReturn:
        self._block.fail(session_error(
            f"has kept {state} after its commit(), which only sets a savepoint here",
            "use db.session for real commits, or pass explicit_commits=False to the database if it is meant to last",
        ))


def _local_settings(sql: str, parameters: object) -> list[str]:
    """A name that is missing from the text is a parameter, as with `func.set_config`."""
    text = sql.lower()
    if "local" not in text and "set_config" not in text:  # much faster than the expression
        return []
    return [name or _first_of(parameters).lower() for name in _SETTING.findall(text)]


def _first_of(parameters: object) -> str:
    values = list(parameters.values()) if isinstance(parameters, Mapping) else parameters
    return str(values[0]) if isinstance(values, (list, tuple)) and values else ""
