"""Which cursors a shard has used: "Cursors" in docs/reference/protocol.md."""

import itertools

MAX_CURSORS = 16


class UsedCursors:
    """Remembers each cursor's origin, so that its loss is not taken for a first use. Any thread may use it."""

    def __init__(self, recorded: str = "") -> None:
        self._recorded = {name: origin for name, _, origin in (word.partition("=") for word in recorded.split())}
        self._new: dict[str, str] = {}
        self.schedules: set[str] = set()  # those that this owner has called

    def earlier(self, prefix: str) -> list[str]:
        """Returns the rest of each name that has the prefix, among the cursors that earlier owners have used."""
        return [name.removeprefix(prefix) for name in self._recorded if name.startswith(prefix)]

    def origin(self, name: str) -> str:
        return self._recorded.get(name, self._new.get(name, ""))

    def note(self, name: str, origin: str) -> None:
        """The origin must be committed at the database."""
        if name not in self._recorded:
            self._new.setdefault(name, origin)

    def for_successor(self) -> str:
        """Returns what the cluster would tell the next owner."""
        return " ".join(f"{name}={origin}" for name, origin in {**self._new, **self._recorded}.items())

    def unrecorded(self) -> str:
        """Returns `Progress.cursors`, which is empty after a shard's first owner."""
        if not self._new:
            return ""
        latest = itertools.islice(reversed(self._new.copy().items()), MAX_CURSORS)
        return " ".join(sorted(f"{name}={origin}" for name, origin in latest))
