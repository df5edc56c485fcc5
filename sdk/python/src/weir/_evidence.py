"""What a dying process leaves for its witness. The Go package internal/node/exitproof explains the patterns.

The cluster charges only a named shard with the crash, so in doubt no shard is named.
"""

import faulthandler
import json
import os
import re
import threading
from contextlib import suppress
from pathlib import Path

MAX_TEXT = 256
MAX_EVIDENCE = 1 << 20
GO_FATAL = re.compile(r"\n.*\n(?:\S+\.(?:throw|fatal)\(.*\n\t.*\n)*(\S+)\(")
GO_CRASHED = re.compile(r"\n\ngoroutine (\d+) .*\n(?:(?:.+\n)*?created by .* in goroutine (\d+)\n)?")
PYTHON_CRASHED = re.compile(r"\nCurrent thread (0x[0-9a-f]{1,16}) .*\n  File ")
OVERFLOW, NO_MEMORY = "fatal error: stack overflow", "fatal error: out of memory"
GO_CAUSES = {"runtime.newstack": OVERFLOW, "runtime.sysMapOS": NO_MEMORY, "runtime.(*mcache).allocLarge": NO_MEMORY}

_capturing = threading.Lock()
_output: int | None = None  # the descriptor to which faulthandler writes, if this module has enabled it
_links: list[Path] = []  # the names of that file


def capture_crashes(directory: Path) -> None:
    """Makes faulthandler's output appear in a directory. All workers of the process share that one file."""
    global _output
    path = directory.absolute() / "crash"
    with _capturing, suppress(OSError):
        if _output is None:
            if faulthandler.is_enabled():
                return
            _output = fd = os.open(os.devnull, os.O_WRONLY)
            faulthandler.enable(fd)
            os.register_at_fork(after_in_child=lambda: _redirect(fd, Path(os.devnull)))  # its crash ends no worker
        _links[:] = filter(Path.exists, _links)
        if not _links:
            _redirect(_output, path)
        else:
            try:
                os.link(_links[0], path)
            except OSError:  # it is on another file system
                return path.symlink_to(_links[-1])
        _links.append(path)


def _redirect(fd: int, path: Path) -> None:
    with path.open("wb") as file:
        os.dup2(file.fileno(), fd, inheritable=False)


def note_path(record: Path, note: str) -> Path:
    return record.with_name(f"{record.suffix[1:]}-{note}")


def read_evidence(record: Path) -> tuple[str, str]:
    """Returns the shard and the cause that a dead process has left. It skips whatever is missing or damaged."""
    cause, threads = _parse_trace(_read(record.with_name("crash")))
    for name in ["hung", *threads]:
        with suppress(Exception):
            note = json.loads(_read(note_path(record, name)))
            if note["shard"] == _one_line(note["shard"]):
                return note["shard"], _one_line(note["cause"] if name == "hung" else cause)
    return "", _one_line(cause)


def _parse_trace(trace: str) -> tuple[str, list[str]]:
    cause = trace.partition("\n")[0]
    if match := GO_FATAL.match(trace):
        cause = GO_CAUSES.get(match[1], f"fatal error in {match[1]}")
    if cause.startswith(("panic: ", OVERFLOW)) and (match := GO_CRASHED.search(trace)):
        return cause, list(match.groups(""))
    match = PYTHON_CRASHED.search(trace)
    return cause, [str(int(match[1], 16))] if match else []


def _read(path: Path) -> str:
    with suppress(OSError), path.open("rb") as file:
        return file.read(MAX_EVIDENCE).decode(errors="replace")
    return ""


def _one_line(text: str) -> str:
    return re.split(r"[\x00-\x1f\x7f-\x9f]", text.encode(errors="ignore")[:MAX_TEXT].decode(errors="ignore"))[0]
