"""Takes a shard's rows from its earlier owners: "Claim" in docs/reference/sql-fence.md."""

import math
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from weir._errors import NotOwner, WeirError, describe
from weir._keys import Keys
from weir._ownership import Loss
from weir._shard import ownership_of
from weir._sql import restore, statements as sql
from weir._sql.dialects import CLAIM_LOST, Link, Row, unreadable
from weir._sql.failures import Failure, classify
from weir._sql.positions import Position

# How many rows one statement names.
BATCH = 500


def after(prefix: str) -> str:
    """Returns the lowest name that follows all names with a prefix that ends in a slash or a colon."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)


class ClaimRows(NamedTuple):
    """The rows that concern a claim. Transactions hold a shard's owner row, and other claims find its key row."""

    key_row: Row
    owner_row: Row
    overlaps: list[Row]  # the key rows of other counts that share keys with the shard, and are not revoked
    is_sorted: bool  # by bytes, without which the search for overlaps would silently miss some


class Claimer:
    """Runs the steps of a claim. Each step can be repeated, also on another connection."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._shard = link.shard
        self._ownership = ownership_of(link.shard)
        self._token = link.shard.token
        self.key_row = f"{self._shard.group}:{self._shard.count}/{self._shard.name}"

    def claim(self) -> list[Row]:
        """Returns the rows that transactions have locked. With none, no earlier owner of any of the keys can commit."""
        self._check_earlier_claim()
        locked: list[Row] = []
        while not locked:
            survey = self._survey()
            own = [survey.key_row, survey.owner_row]
            if any(row.token < self._token for row in own):
                locked = self._publish(own)
            elif survey.overlaps:
                locked = self._revoke(survey.overlaps)
            elif not survey.is_sorted:
                raise WeirError("SHARD_FENCE_UNAVAILABLE", f"{sql.TABLE}.table_name is not sorted by bytes; give it "
                                "the collation of docs/reference/sql-fence.md")
            else:
                self._note_claim()
                break
        return locked

    def revoke_former_owners(self, has_ended: Callable[[int], bool]) -> list[Row]:
        """Is `claim` for the action of a barrier, which relies on no shard writing.

        A successor can arrive before it has used this database, and its paused predecessor could then still commit
        here. A lost holder of the action could also keep the record locked.
        """
        link, prefix = self._link, f"{self._shard.group}/"
        rows = self._read(self._has_prefix(prefix) + link.expand(" AND cluster = ${cluster} AND claim = 0"))
        former = [row for row in rows if row.token != self._token and has_ended(row.token)]
        for start in range(0, len(former), BATCH):
            part = former[start:start + BATCH]
            condition = link.expand(sql.FORMER_CONDITION, tokens=", ".join(str(row.token) for row in part))
            if locked := self._update([row.name for row in part], condition, sql.REVOKE_ASSIGNMENT):
                return locked
        return []

    def _note_claim(self) -> None:
        owner = self._link.owner
        if not owner.table.table:  # the claim has created it
            owner.table = restore.identify(self._link, sql.TABLE)
        restore.note(self._shard, owner.table, "", Position(0, self._token))

    def _check_earlier_claim(self) -> None:
        """Parks the shard if a restore has undone the claim of an earlier owner.

        After a split or a merge, only the key row of a predecessor has that token.
        """
        table = self._link.owner.table = restore.identify(self._link, sql.TABLE)
        if token := restore.reached_earlier(self._shard, table, "").id:
            own, key_rows = self._is_one_of([self._link.owner_row]), self._has_prefix(f"{self._shard.group}:")
            if not table.table or not self._read(f"({own} AND epoch >= {token} OR {key_rows} AND epoch = {token})"):
                raise restore.replaced(self._link, sql.TABLE)

    def explain(self, missing: Exception | None) -> Exception:
        """Says why a transaction has not found its token in the owner row, or has found an object missing."""
        self._check_table()  # first, because the survey would create a missing table
        if missing:  # only a new claim creates the functions again
            detail = f"the fence's table or function is missing: {describe(missing)}; the shard starts again with a " \
                "new token"
            return self._ownership.lose(Loss(CLAIM_LOST.reason, detail))
        if self._survey().owner_row.token < self._token:
            return self._ownership.lose(CLAIM_LOST)
        return WeirError("SHARD_DATABASE_WAIT", f"another transaction of the shard holds its row in {sql.TABLE}")

    def stands(self, rows: dict[str, Row], key_rows: list[tuple[Keys, Row]]) -> bool:
        """Reports whether the claim is intact, given the key rows of other counts. If not, it ends the ownership.

        The owner's own key row shows a successor whose claim is still waiting. Without it, an owner whose transactions
        overlap could keep its owner row locked, and so unchanged, for ever.
        """
        own = [rows[name] for name in (self._link.owner_row, self.key_row) if name in rows]
        overlaps = [
            row for keys, row in key_rows
            if self._shard.keys.overlaps(keys) and (not row.revoked or row.token > self._token)
        ]
        has_both_rows = len(own) == 2
        if has_both_rows and self._rejection([*own, *overlaps]):
            return False
        is_published = has_both_rows and all(row.token >= self._token for row in own)
        if not is_published or overlaps:
            with suppress(NotOwner):  # the other shards of the confirmation still need their results
                self._check_table()
            self._ownership.lose(CLAIM_LOST)
            return False
        return True

    def _check_table(self) -> None:
        now, claimed_in = restore.identify(self._link, sql.TABLE), self._link.owner.table
        if not now.table or (now.database == claimed_in.database and now.table != claimed_in.table):
            raise restore.replaced(self._link, sql.TABLE)

    def keys_of(self, key_row: Row) -> Keys:
        count, shard = self._parse_key_row(key_row.name)
        return Keys(int(shard), count) if count else Keys()

    def _read(self, condition: str) -> list[Row]:
        return [Row(*values) for values in self._link.query(sql.READ_ROWS, condition=condition)]

    def _read_or_create(self, condition: str) -> list[Row]:
        """Creates the table only on demand, so that an account without that privilege can use an existing one."""
        try:
            return self._read(condition)
        except Exception as error:
            if classify(error) != Failure.REFUSED:
                raise
        creation = "its creation has succeeded"
        try:
            self._link.define(self._link.schema)
        except Exception as error:  # the loser of a race gets an error, so only the next read decides
            creation = describe(error)
        try:
            return self._read(condition)
        except Exception as error:
            if classify(error) != Failure.REFUSED:
                raise
            raise unreadable(sql.TABLE, error, creation) from error

    def _has_prefix(self, prefix: str) -> str:
        return f"table_name >= {self._link.literal(prefix)} AND table_name < {self._link.literal(after(prefix))}"

    def _is_one_of(self, names: list[str]) -> str:
        return f"table_name IN ({self._link.literals(names)})"

    def _survey(self) -> ClaimRows:
        """Reads its own rows first. If those have its token, every overlapping claim that it misses will see them."""
        names = [self.key_row, self._link.owner_row]
        found: dict[str, Row] = {}
        for row in self._read_or_create(self._is_one_of(names)):
            if found.setdefault(row.name, row) is not row:  # each of two owners could then hold a row of its own
                raise WeirError(
                    "SHARD_FENCE_UNAVAILABLE", f"{sql.TABLE} has two rows {row.name!r}, as after a restore beside "
                    "running workers; pause the group, delete its rows, and add the table's primary key",
                )
        overlaps, ordered = self._read_overlaps()
        if rejection := self._rejection([*found.values(), *overlaps]):
            raise rejection
        key_row, owner_row = (found.get(name, Row(name)) for name in names)
        return ClaimRows(key_row, owner_row, overlaps, ordered)

    def _rejection(self, rows: list[Row]) -> NotOwner | None:
        """Ends the ownership, so that a handler that only logs errors keeps no shard for which it can do nothing."""
        for row in rows:  # first, because the tokens of another cluster are not comparable
            if row.cluster != self._ownership.tenure.cluster:
                return self._ownership.lose(Loss(
                    "SHARD_CLAIMED_BY_OTHER",
                    f"a worker of cluster {row.cluster!r} has claimed the shard in this database; if that cluster is "
                    f"gone for good, run: DELETE FROM {sql.TABLE} WHERE changefeed = '{self._shard.group}'",
                ))
        for row in rows:
            if row.token > self._token:
                loss = Loss("FENCED", f"the database has a newer token of {row.worker}", row.token)
                return self._ownership.lose(loss)
            if row.token == self._token and row.revoked:
                return self._ownership.lose(Loss("FENCED", "a later owner of the keys has revoked the token"))
        return None

    def _parse_key_row(self, name: str) -> tuple[int, str]:
        count, slash, shard = name[len(self._shard.group) + 1:].partition("/")
        if not slash or not count.isdecimal() or count != str(int(count)) or (int(count) and not shard.isdecimal()):
            raise WeirError("SHARD_FENCE_UNAVAILABLE", f"the row {name!r} is not named GROUP:COUNT/SHARD; delete it")
        return int(count), shard

    def _read_overlaps(self) -> tuple[list[Row], bool]:
        """Jumps from one count to the next in the index, so that a claim does not read the rows of all shards."""
        prefix = f"{self._shard.group}:"
        found: list[Row] = []
        start, ordered = prefix, False
        while True:
            bounds = {"from": self._link.literal(start), "to": self._link.literal(after(prefix))}
            following = self._link.query(sql.READ_NEXT_LAYOUT, **bounds)
            if not following or following[0][0] < start:
                return found, ordered
            count, _ = self._parse_key_row(following[0][0])
            if count == self._shard.count:
                ordered = True
            else:
                found += self._overlaps_of(count)
            start = after(f"{prefix}{count}/")

    def _overlaps_of(self, count: int) -> list[Row]:
        keys, prefix = self._shard.keys, f"{self._shard.group}:{count}/"
        candidates = self._has_prefix(prefix)
        stride = math.gcd(keys.count, count)
        if keys.count and count and count // stride <= BATCH:
            candidates = self._is_one_of([f"{prefix}{n}" for n in range(keys.number % stride, count, stride)])
        rows = self._read(f"{candidates} AND (claim = 0 OR epoch > {self._token})")
        return [row for row in rows if keys.overlaps(self.keys_of(row))]

    def _update(self, names: list[str], condition: str, assignment: str) -> list[Row]:
        """Returns the locked rows instead of waiting: claims that waited could occupy every connection of a pool."""
        self._link.update(self._link.literals(names), condition, assignment)
        return self._read(f"{self._is_one_of(names)} AND {condition}")

    def _publish(self, rows: list[Row]) -> list[Row]:
        link = self._link
        for row in rows:
            if not row.cluster:
                link.execute(sql.INSERT_ROW + link.unless_present, row=link.literal(row.name))
            elif row.token < self._token:
                condition, assignment = link.expand(sql.PUBLISH_CONDITION), link.expand(sql.PUBLISH_ASSIGNMENT)
                if locked := self._update([row.name], condition, assignment):
                    return locked
        return []

    def _revoke(self, overlaps: list[Row]) -> list[Row]:
        """A key row is marked only after its owner row, because later claims skip it from then on."""
        count, _ = self._parse_key_row(overlaps[0].name)
        parsed = [self._parse_key_row(row.name) for row in overlaps]
        shards = [shard for other, shard in parsed if other == count][:BATCH]
        revocable = self._link.expand(sql.REVOKE_CONDITION, other_layout=count + 1)
        for prefix in (f"{self._shard.group}/", f"{self._shard.group}:{count}/"):
            names = [prefix + shard for shard in shards]
            if locked := self._update(names, revocable, sql.REVOKE_ASSIGNMENT):
                return locked
        return []
