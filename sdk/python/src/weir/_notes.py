"""What the next owner of a failed shard should know: "Notes" in docs/reference/protocol.md."""

import itertools

MAX_NOTES = 16


class Notes:
    """Begins with the notes of the failed owner, if there was one. Any thread may use it."""

    def __init__(self, inherited: str = "") -> None:
        words = (word.partition("=") for word in reversed(inherited.split()))
        self._values = {key: value for key, _, value in words}  # the latest last

    def get(self, key: str) -> str:
        return self._values.get(key, "")

    def set(self, key: str, value: str) -> None:
        self._values.pop(key, "")
        self._values[key] = value

    def __str__(self) -> str:
        latest = itertools.islice(reversed(self._values.copy().items()), MAX_NOTES)
        return " ".join(f"{key}={value}" for key, value in latest)
