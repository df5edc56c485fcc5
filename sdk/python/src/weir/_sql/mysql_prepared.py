"""Prepared statements, which PyMySQL lacks. SQL's own EXECUTE would need a further round trip for the arguments."""

import struct
from typing import Any

# Commands and types of the protocol.
QUERY, STMT_PREPARE, STMT_EXECUTE = 0x03, 0x16, 0x17
LONGLONG, VAR_STRING = 0x08, 0xFD
# The error of a server that has reached max_prepared_stmt_count.
TOO_MANY_STATEMENTS = 1461


def encode(*values: str | int) -> bytes:
    """Encodes the values of arguments. Text must be ASCII, so that it does not depend on the session's encoding."""
    return b"".join(
        struct.pack("<q", value) if isinstance(value, int) else struct.pack("<BH", 0xFC, len(value)) + value.encode()
        for value in values
    )


def command(connection: Any, text: str) -> None:
    """Sends a statement that returns no rows, as the driver's own `commit` does. `query` would build a result."""
    connection._execute_command(QUERY, text)
    connection._read_ok_packet()


class Prepared:
    """A statement that returns no rows. It lasts as long as the server's session."""

    def __init__(self, connection: Any, text: str, *types: int) -> None:
        connection._execute_command(STMT_PREPARE, text)
        _, number, columns, parameters = struct.unpack_from("<BIHH", connection._read_packet().get_all_data())
        for definitions in (parameters, columns):
            for _ in range(definitions and definitions + 1):  # an EOF packet ends each list
                connection._read_packet()
        no_nulls = bytes((len(types) + 7) // 8)
        # It opens no cursor, runs once, and sends the types.
        self._header = struct.pack(f"<IBI{len(no_nulls)}sB{len(types)}H", number, 0, 1, no_nulls, 1, *types)

    def send(self, connection: Any, arguments: bytes) -> None:
        connection._execute_command(STMT_EXECUTE, self._header + arguments)

    @staticmethod
    def receive(connection: Any) -> None:
        """Updates the connection's `server_status`."""
        connection._read_ok_packet()
