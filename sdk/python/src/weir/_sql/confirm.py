"""Reads whether claims still stand: "Confirmation" in docs/reference/sql-fence.md."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager

from weir._failsafe import ConfirmsMany
from weir._shard import Shard
from weir._sql import statements as sql
from weir._sql.claim import BATCH, Claimer, after
from weir._sql.dialects import Link, Owner, Row
from weir._sql.failures import is_missing_table, read_only_server


class Confirmation(ConfirmsMany):
    """Confirms the claims of many shards with one query, which writes nothing."""

    def __init__(
        self, connect: Callable[[Shard], AbstractContextManager[Link]], owner_of: Callable[[Shard], Owner],
        release: Callable[[], None],
    ) -> None:
        self._connect = connect
        self._owner_of = owner_of
        self._release = release

    def release(self) -> None:
        self._release()

    def confirmed(self, shards: Sequence[Shard]) -> set[Shard]:
        found: set[Shard] = set()
        with self._connect(shards[0]) as first:
            by_count: dict[int, list[Link]] = {}
            for shard in sorted(shards, key=lambda s: s.name):  # drivers prepare and keep each different text
                by_count.setdefault(shard.count, []).append(type(first)(first.connection, self._owner_of(shard)))
            for links in by_count.values():
                for start in range(0, len(links), BATCH):
                    found |= _confirm(links[start:start + BATCH])
        return found


def _confirm(links: list[Link]) -> set[Shard]:
    """Reads the key rows of other counts too, because a failover can keep a claim's rows and lose its revocations."""
    first = links[0]
    group = f"{first.shard.group}:"
    layout = f"{group}{first.shard.count}/"
    bounds = {"from": group, "to": after(group), "own_from": layout, "own_to": after(layout)}
    claimers = {link: Claimer(link) for link in links}
    names = [name for link, claimer in claimers.items() for name in (link.owner_row, claimer.key_row)]
    try:
        results = first.query(
            sql.READ_CLAIMS, rows=first.literals(names), below=min(link.shard.token for link in links),
            **{name: first.literal(text) for name, text in bounds.items()},
        )
    except Exception as error:
        if not is_missing_table(error):
            raise
        results = []
    rows = {}
    for name, token, revoked, cluster, worker, read_only in results:
        if read_only:
            raise read_only_server()
        rows[name] = Row(name, token, revoked, cluster=cluster, worker=worker)
    key_rows = [
        (claimers[first].keys_of(row), row) for name, row in rows.items()
        if name.startswith(group) and not name.startswith(layout)
    ]
    return {link.shard for link, claimer in claimers.items() if claimer.stands(rows, key_rows)}
