"""Decides what a fenced transaction on MySQL or MariaDB may send, and after which errors it may continue.

The server commits before DDL, lets procedures commit, and rolls back after a deadlock. Each releases the owner row, and
the session then begins another transaction without a word. So both lists name what is known to be harmless. They are
those of Go's shardmysql, and the tests of both languages read shards/internal/sqltext/testdata/mysql.json.
"""

import re
from collections.abc import Iterator

# These end a transaction only by failing, and the functions and triggers that they call may not commit. DO is missing,
# because MariaDB turns its errors into warnings, even after a rollback.
_HARMLESS = frozenset((
    "select", "update", "insert", "delete", "replace", "with", "(", "table", "values", "savepoint", "release", "show",
    "get", "explain", "describe", "desc", "kill", ";",
))
# These are harmless only in one form. Each token is in lower case, and followed by a space.
_HARMLESS_FORM = re.compile(
    r"rollback (work |transaction )?to |load (data|xml) |(create|drop) (or replace )?temporary table "
    r"|set (?!(.* )?(password|role|resource|statement) )"
)
# The names can be quoted. Without unique_checks, MariaDB can undo a transaction's earlier statements and still commit.
_VARIABLES_OF_FENCE = re.compile("autocommit|unique_checks", re.IGNORECASE)

# The classes are those of warnings, a missing row, an unsupported feature, cardinality, data, constraints, a read-only
# transaction, syntax and names, a view's check, and SIGNAL.
_SURVIVED_CLASSES = ("01", "02", "0A", "21", "22", "23", "25", "42", "44", "45")
# A missing default, a wrong value, an unknown variable, SIGNAL, three kinds of invalid JSON, a check constraint,
# NOWAIT, and two timeouts of a statement.
_SURVIVED_NUMBERS = (1364, 1366, 1193, 1644, 3140, 3141, 3143, 3819, 3572, 3024, 1969)
_LOCK_TIMEOUT = 1205


def _lexer(escaping: str) -> re.Pattern[str]:
    """Takes the quotes within which a backslash is an escape. The last group is a token, or the quote that opens one.

    The server runs the text of /*! ... */, so that is no comment. A doubled quote yields two tokens.
    """
    comment = r"(?:#|--(?=[\x00- ]))[^\n]*|/\*(?!M?!).*?(?:\*/|\Z)"
    quoted = (
        rf"({q})[^{q}\\]*(?:\\.[^{q}\\]*)*{q}?" if q in escaping else f"({q})[^{q}]*{q}?" for q in "'\"`"
    )
    word = r"[A-Za-z_\x80-\U0010ffff][A-Za-z_\x80-\U0010ffff0-9$]*"
    return re.compile("|".join((comment, *quoted, rf"({word}|[^ \t\n\r\f\v])")), re.DOTALL)


# By sql_mode: the default, ANSI_QUOTES, and NO_BACKSLASH_ESCAPES.
_LEXERS = [_lexer(escaping) for escaping in ("'\"", "'", "")]


def may_end(text: str, several: bool) -> str:
    """Returns the first word of a statement that could end the transaction without an error, or the empty string.

    `several` says whether the session accepts more than one statement in a text. Where those begin depends on its
    sql_mode, so the text must then be safe under every mode.
    """
    if not (several and ";" in text) and text.partition(" ")[0].lower() in _HARMLESS:
        return ""
    for lexer in _LEXERS if "\\" in text else _LEXERS[:1]:
        if word := _first_refused(text, lexer, several and ";" in text):
            return word
    return ""


def _first_refused(text: str, lexer: re.Pattern[str], several: bool) -> str:
    tokens = ((match[match.lastindex], match.end()) for match in lexer.finditer(text) if match.lastindex)
    for first, start in tokens:
        word = first.lower()
        if word not in _HARMLESS:
            rest = list(_until_semicolon(tokens))
            end = rest[-1][1] if rest else start
            if not _HARMLESS_FORM.match("".join([word, " ", *(f"{token.lower()} " for token, _ in rest)])):
                return first
            if word == "set" and _VARIABLES_OF_FENCE.search(text, start, end):
                return first
        elif several and word != ";":
            for _ in _until_semicolon(tokens):
                pass
        if not several:
            break
    return ""


def _until_semicolon(tokens: Iterator[tuple[str, int]]) -> Iterator[tuple[str, int]]:
    for token in tokens:
        if token[0] == ";":
            return
        yield token


def survives(number: object, state: str, survives_timeouts: bool) -> bool:
    """Reports whether a transaction certainly continues after an error of the server."""
    if number == _LOCK_TIMEOUT:
        return survives_timeouts
    return state.startswith(_SURVIVED_CLASSES) or number in _SURVIVED_NUMBERS
