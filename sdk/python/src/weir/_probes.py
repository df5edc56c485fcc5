"""Serves the probes and metrics of the process's workers."""

import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from weir._worker import has_failed_worker, running_workers


def serve_probes(port: int, host: str = "") -> ThreadingHTTPServer:
    """Serves /healthz, /readyz and /metrics in the background, as the Go package does, without authentication."""
    server = ThreadingHTTPServer((host, port), _Probes)
    threading.Thread(target=server.serve_forever, name="weir probes", daemon=True).start()
    return server


def _quote(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'


def _format_metrics() -> str:
    families: dict[str, dict[str, float]] = {}
    for worker in running_workers():
        for (name, reason), value in worker.metrics().items():
            labels = f"group={_quote(worker.group)},node={_quote(worker.node)}"
            families.setdefault(name, {})[labels + (f",reason={_quote(reason)}" if reason else "")] = value
    lines = []
    for name, samples in families.items():
        lines.append(f"# TYPE {name} {'counter' if name.endswith('_total') else 'gauge'}\n")
        lines += [f"{name}{{{labels}}} {value}\n" for labels, value in samples.items()]
    return "".join(lines)


class _Probes(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self) -> None:
        workers = running_workers()
        match self.path.partition("?")[0]:
            case "/metrics":
                self._respond(HTTPStatus.OK, _format_metrics())
            case "/readyz" | "/healthz" if has_failed_worker():
                self._respond(HTTPStatus.SERVICE_UNAVAILABLE, "a worker has ended with an error; see the log\n")
            case "/readyz" if not workers or not all(worker.ready for worker in workers):
                self._respond(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable\n")
            case "/readyz" | "/healthz":
                self._respond(HTTPStatus.OK, "ok\n")
            case _:
                self._respond(HTTPStatus.NOT_FOUND, "not found\n")

    do_HEAD = do_GET

    def do_POST(self) -> None:
        self._respond(HTTPStatus.METHOD_NOT_ALLOWED, "method not allowed\n")

    do_PUT = do_PATCH = do_DELETE = do_OPTIONS = do_POST

    def _respond(self, status: HTTPStatus, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
        self.send_header("Cache-Control", "no-store")
        self.send_header("Allow", "GET, HEAD")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body.encode())

    def log_message(self, format: str, *args: object) -> None:
        """Probes come every few seconds, and would fill the log."""
