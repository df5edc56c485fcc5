"""Proves with file locks that a worker's process has exited, so that its shards move before its lease expires.

The kernel releases a lock when the last descriptor of it is closed. A paused process keeps its lock, and so does a
forked child. The files are those of the Go package internal/node/exitproof, so workers of both languages witness each
other:

    weir-UID/PROCESS/lock      locked for as long as the process or a forked child lives
    weir-UID/PROCESS/SCOPE.ID  a record of the worker's incarnation
    weir-UID/PROCESS/exited    created by the first witness, to date the cleanup
    weir-UID/PROCESS/crash     the crash output of the Go or Python runtime
    weir-UID/PROCESS/ID-hung   the shard and the cause, if the worker exits because of a hung handler
    weir-UID/PROCESS/ID-N      the shard whose handler runs in goroutine or thread N

A name that begins with a dot is still being created.
"""

import fcntl
import hashlib
import json
import math
import os
import re
import secrets
import shutil
import stat
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from weir._api import Servers, is_retryable, new_header
from weir._calls import is_async
from weir._config import Config
from weir._errors import WeirError
from weir._evidence import capture_crashes, note_path, read_evidence
from weir._lease import DRIFT
from weir._log import log
from weir._shard import Shard
from weir.v1 import session_pb2 as pb

# On other file systems, a lock may be shared with other machines, or be lost while its holder lives.
LOCAL_TYPES = ("ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "tmpfs", "overlay", "zfs", "bcachefs")
POLL_SECONDS = 0.1
PROBES_PER_POLL = 8
# The first process of a PID namespace closes its files just before the kernel kills the others.
SETTLE_SECONDS = 0.05
# No lease of a dead process is left after this time.
KEEP_SECONDS = 60.0

Identity = dict[str, str | int]


def _kernel_boot_id() -> str:
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""


def _identify(fd: int) -> Identity:
    """Identifies a lock file. A copy of that file is unlocked while its owner lives, so only the very file counts."""
    mount = re.search(r"^mnt_id:\s*(\d+)", Path(f"/proc/self/fdinfo/{fd}").read_text(), re.MULTILINE)
    mounts = Path("/proc/self/mountinfo").read_text(errors="replace")
    kind = mount and re.search(rf"^{mount[1]} .*? - (\S+)", mounts, re.MULTILINE)
    if not kind or kind[1] not in LOCAL_TYPES or not _kernel_boot_id():
        raise OSError("it is not on a local file system of Linux")
    status = os.fstat(fd)
    return {"boot_id": _kernel_boot_id(), "device": status.st_dev, "inode": status.st_ino}


class _Lock:
    """This worker's lock in one lock directory."""

    def __init__(self, parent: str, process: str) -> None:
        shared = Path(parent, f"weir-{os.geteuid()}")
        shared.mkdir(mode=0o700, exist_ok=True)
        status = shared.lstat()
        # Another user who could write to the directory could forge the exit of a live worker.
        if not stat.S_ISDIR(status.st_mode) or status.st_uid != os.geteuid() or status.st_mode & 0o022:
            raise OSError(f"{shared} is not a directory to which only this user can write")
        self.directory = shared / f".{process}"
        self.directory.mkdir(mode=0o700)
        self._fd = os.open(self.directory / "lock", os.O_CREAT | os.O_EXCL | os.O_RDONLY, 0o600)
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.set_inheritable(self._fd, True)  # a child may go on with its parent's work
            self.identity = _identify(self._fd)
            self.directory = self.directory.rename(shared / process)  # only now, or it would look dead
        except OSError:
            self.release()
            raise

    def release(self) -> None:
        with suppress(OSError):
            shutil.rmtree(self.directory)
            os.close(self._fd)


class ExitProof:
    """Lets the other workers of the machine report this one's exit, and reports theirs."""

    def __init__(self, config: Config, servers: Servers) -> None:
        # A report needs this id. The suffix keeps it from ending a worker of another cluster with the same name.
        self.boot_id = f"{_kernel_boot_id()}/{secrets.token_hex(13)}"
        self._config = config
        self._servers = servers
        self._scope = hashlib.sha256(" ".join([config.group, *sorted(config.servers)]).encode()).hexdigest()[:32]
        self._name = f"{self._scope}.{secrets.token_hex(13)}"
        self._locks: list[_Lock] = []
        self._left = threading.Event()
        self._crash_reports = os.environ.get("WEIR_CRASH_REPORTS", "").lower() == "on"

    def join(self) -> None:
        if self._config.lock_dir.lower() == "off":
            return
        # No single directory outlasts every kind of restart.
        defaults = dict.fromkeys(["/dev/shm", os.environ.get("TMPDIR") or "/tmp"])
        process = secrets.token_hex(13)
        failure = None
        for parent in [self._config.lock_dir] if self._config.lock_dir else defaults:
            try:
                self._locks.append(_Lock(parent, process))
            except OSError as error:
                failure = error
        for lock in self._locks if self._crash_reports else []:
            capture_crashes(lock.directory)
        if self._locks:
            threading.Thread(target=self._watch, name="weir witness", daemon=True).start()
        else:
            log.warning("if this worker crashes, its shards will wait for its lease; set WEIR_LOCK_DIR to a writable "
                        "local directory, or to off: %s", failure)

    def record(self, node: str, incarnation: int) -> None:
        worker = {
            "node": node, "incarnation": incarnation, "boot_id": self.boot_id,
            "max_write_ms": math.ceil(self._config.max_write * 1000),
        }
        for lock in self._locks:
            with suppress(OSError):  # without a proof, the lease expires
                partial = lock.directory / f".{self._name}"
                partial.write_text(json.dumps({**worker, "lock": lock.identity}))
                partial.rename(lock.directory / self._name)

    def hung(self, shard: str, detail: str) -> None:
        self._write_note("hung", shard, f"HANDLER_HUNG: {detail}")

    def attribute(self, handler: Callable[[Shard], object]) -> Callable[[Shard], object]:
        """Returns a handler whose shard is charged with a crash of its thread. Coroutines share their thread."""
        def attributed(shard: Shard) -> object:
            paths = self._write_note(str(threading.get_ident()), shard.name, "")
            try:
                return handler(shard)
            finally:
                for path in paths:  # the next thread may get the same id
                    with suppress(OSError):
                        path.unlink()

        return attributed if self._crash_reports and not is_async(handler) else handler

    def _write_note(self, note: str, shard: str, cause: str) -> list[Path]:
        paths = [note_path(lock.directory / self._name, note) for lock in self._locks]
        for path in paths:
            with suppress(OSError):  # the exit is reported without it
                path.write_text(json.dumps({"shard": shard, "cause": cause}))
        return paths

    def leave(self, released: bool) -> None:
        """Unless the worker has released its shards, its locks and its record stay until the process exits."""
        self._left.set()
        for lock in self._locks if released else []:
            lock.release()

    def _watch(self) -> None:
        while True:
            probes = 0
            for lock in self._locks:
                for directory in _others(lock.directory):
                    probes += 1
                    with suppress(OSError):  # BlockingIOError if the process is alive
                        self._examine(directory)
            # Without jitter, a witness that cannot reach the cluster could hold a record's lock whenever another polls.
            period = POLL_SECONDS * secrets.SystemRandom().uniform(0.5, 1.5)
            if self._left.wait(period * (1 + probes // PROBES_PER_POLL)):
                return

    def _examine(self, directory: Path) -> None:
        # A missing lock proves nothing, because a cleaner of temporary files can remove it under a live process.
        fd = os.open(directory / "lock", os.O_RDONLY | os.O_NOFOLLOW)
        try:
            fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
            free = _identify(fd)
        finally:
            os.close(fd)
        for path in directory.glob(f"{self._scope}.*"):
            self._report(path, free)
        exited = directory / "exited"
        if not exited.exists():
            exited.touch(0o600)
        if not any(directory.glob("?*.*")) or abs(time.time() - exited.stat().st_mtime) > KEEP_SECONDS:
            shutil.rmtree(directory)

    def _report(self, path: Path, free: Identity) -> None:
        with path.open() as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)  # so that only one witness sends a request
            try:
                record = json.load(file)
                request = pb.ReportExitRequest(
                    header=new_header(), node=record["node"], incarnation=record["incarnation"],
                    boot_id=record["boot_id"],
                )
                request.shard, request.cause = read_evidence(path)
                wait = record["max_write_ms"] / 1000 * DRIFT + SETTLE_SECONDS
                if record["lock"] == free:
                    if self._left.wait(wait):
                        return
                    self._servers.call("NodeSession/ReportExit", request, pb.ReportExitResponse)
            except (ValueError, KeyError, TypeError):
                log.info("ignoring the damaged record %s", path)
            except WeirError as error:
                if is_retryable(error):
                    return
            path.unlink()


def _others(own: Path) -> list[Path]:
    try:
        return [path for path in own.parent.iterdir() if path != own and not path.name.startswith(".")]
    except OSError:
        return []
