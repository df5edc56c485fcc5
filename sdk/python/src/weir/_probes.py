"""Serves the probes and metrics of the process's workers."""

import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from weir._worker import has_failed_worker, running_workers


class Metric(NamedTuple):
    """A gauge or a counter. Each series has its labels and its value."""

    name: str
    counter: bool
    series: list[tuple[dict[str, str], float]]


def serve_probes(port: int, host: str = "") -> ThreadingHTTPServer:
    """Serves /healthz, /readyz and /metrics in the background, as the Go package does, without authentication."""
    server = ThreadingHTTPServer((host, port), _Probes)
    threading.Thread(target=server.serve_forever, name="weir probes", daemon=True).start()
    return server


def _quote(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'


def metrics() -> list[Metric]:
    """Returns the current metrics of the process's workers, for a collector in the application's own registry."""
    # A worker can be waiting for the name of another, and a duplicate series would fail the whole scrape.
    families: dict[str, dict[tuple[str, str], tuple[dict[str, str], float]]] = {}
    for worker in running_workers():
        for (name, reason), value in worker.metrics().items():
            labels = {"group": worker.group, "node": worker.node, **({"reason": reason} if reason else {})}
            families.setdefault(name, {})[worker.node, reason] = (labels, value)
    return [Metric(name, name.endswith("_total"), list(series.values())) for name, series in families.items()]


def _format_metrics() -> str:
    lines = []
    for metric in metrics():
        lines.append(f"# TYPE {metric.name} {'counter' if metric.counter else 'gauge'}\n")
        for labels, value in metric.series:
            pairs = ",".join(f"{name}={_quote(text)}" for name, text in labels.items())
            lines.append(f"{metric.name}{{{pairs}}} {value}\n")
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
