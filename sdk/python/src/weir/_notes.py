"""What the next owner of a shard should know: "Notes" in docs/reference/protocol.md."""

import threading

MAX_NOTES = 16


class Notes:
    """Begins with the notes of the shard's earlier owners. Any thread may use it.

    A note has two values, because the cluster cannot record each commit. One is for the final report, and the other
    must hold until then.
    """

    def __init__(self, inherited: str = "") -> None:
        words = (word.partition("=") for word in reversed(inherited.split()))
        self._values = {key: (value, value) for key, _, value in words}  # the latest last
        self._lock = threading.Lock()
        self.for_heartbeat = ""  # empty until this owner has added to the notes that it was given

    def get(self, key: str) -> str:
        with self._lock:
            return self._values.get(key, ("", ""))[0]

    def set(self, key: str, final: str, running: str) -> None:
        """Gives the next owner `final`, or `running` if this one sends no final report."""
        with self._lock:
            _, before = self._values.pop(key, ("", ""))
            self._values[key] = final, running
            if running != before:
                self.for_heartbeat = " ".join(f"{key}={value}" for key, (_, value) in self._latest())

    def for_final_report(self) -> str:
        with self._lock:
            return " ".join(f"{key}={value}" for key, (value, _) in self._latest())

    def _latest(self) -> list[tuple[str, tuple[str, str]]]:
        return list(reversed(self._values.items()))[:MAX_NOTES]
