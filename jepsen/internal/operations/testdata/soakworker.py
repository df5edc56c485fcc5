"""The Python counterpart of soakWorker. Usage: soakworker.py NAME PORT. Only an anchor has a port other than 0."""

import contextlib
import gc
import os
import resource
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import psycopg

import weir
import weir.sql

BATCH = """SELECT bucket, id FROM events WHERE language = 'python' AND bucket %% %s = %s AND id > %s
ORDER BY id LIMIT 100"""
name, port = sys.argv[1], int(sys.argv[2])
db = weir.sql.Database(lambda: psycopg.connect(os.environ["DATABASE_URL"]), max_connections=3)


def consume(shard: weir.Shard) -> None:
    def batch(tx: Any, cursor: weir.sql.Cursor) -> None:
        tx.execute(BATCH, (shard.keys.count, shard.keys.number, cursor.after[1]))
        for bucket, event in tx.fetchall():
            if cursor.take(bucket, (0, event)):
                tx.execute("UPDATE events SET handled = handled + 1 WHERE id = %s", (event,))

    db.consume(shard, "soak", batch, interval=2, table="events", column="id")


def idle(shard: weir.Shard) -> None:
    db.consume(shard, "soak", lambda tx, cursor: None, interval=5, table="events", column="id")


def config(group: str, **settings: Any) -> weir.Config:
    files = ("tls/ca.crt", f"tls/{group}.worker.crt", f"tls/{group}.worker.key")
    return weir.Config(group=group, name=name, tls=files, **settings)


class Measures(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        gc.collect()
        pages = int(Path("/proc/self/statm").read_text().split()[1])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(
            f"process_resident_memory_bytes {pages * resource.getpagesize()}\n"
            f"process_open_fds {len(os.listdir('/proc/self/fd'))}\n"
            f"python_threads {len(os.listdir('/proc/self/task'))}\n".encode()
        )

    def log_message(self, *_: Any) -> None:
        pass


with contextlib.ExitStack() as anchor:
    if port:
        weir.serve_probes(port, "127.0.0.1")
        threading.Thread(target=HTTPServer(("127.0.0.1", port + 1), Measures).serve_forever, daemon=True).start()
        anchor.enter_context(weir.Worker(config("python-tenants"), idle))
    weir.run(config("python", count=8, resizable=True), consume)
