"""Notices what `Database.session` writes to another database, through its option `binds`.

Such a write is not fenced, but it too would be lost if the session ended without a commit.
"""

from typing import Any

from sqlalchemy import event

from weir._sql.uncommitted import has_found_no_row, may_write


def follow(transaction: Any, connection: Any) -> None:
    """The connection may outlive the session's transaction, and then serves the next with the same listener."""
    if not hasattr(connection, "_weir_transaction"):
        event.listen(connection, "after_cursor_execute", _after_statement)
    connection._weir_transaction = transaction


def has_writes(session: Any) -> bool:
    transaction = session.get_transaction()
    return hasattr(transaction, "_weir_has_other_writes") and bool(transaction.is_active)


def _after_statement(connection: Any, cursor: Any, sql: str, parameters: object, context: object, many: bool) -> None:
    if may_write(sql) and not has_found_no_row(sql, cursor, many):
        connection._weir_transaction._weir_has_other_writes = True
