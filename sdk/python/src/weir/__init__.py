"""Own shards of a Weir group. `run` and `serve` are the entry points, and `weir.sql` has fenced transactions."""

import importlib
from typing import TYPE_CHECKING

from weir._api import error_of
from weir._arrival import Arrival, Barrier
from weir._client import AsyncClient, Client
from weir._config import TLS, Config, Failsafe, Lag
from weir._errors import BarrierCanceled, CountMismatch, Fatal, Fenced, NoLease, NotOwner, WeirError
from weir._keys import Keys, key_hash, shard_of
from weir._probes import Metric, metrics, serve_probes
from weir._router import AsyncRouter, Owner, Router
from weir._run import run, serve
from weir._shard import Assignment, Shard, format_token
from weir._stopping import StopCause
from weir._trace import Transaction
from weir._version import VERSION as __version__
from weir._worker import Worker

__all__ = [
    "TLS", "Arrival", "Assignment", "AsyncClient", "AsyncRouter", "Barrier", "BarrierCanceled", "Client", "Config",
    "CountMismatch", "Failsafe", "Fatal", "Fenced", "Keys", "Lag", "Metric", "NoLease", "NotOwner", "Owner", "Router",
    "Shard", "StopCause", "Transaction", "WeirError", "Worker", "__version__", "error_of", "format_token", "key_hash",
    "metrics", "run", "serve", "serve_probes", "shard_of",
]

if not TYPE_CHECKING:  # a type checker would accept every misspelled name
    def __getattr__(name: str) -> object:
        """Imports an integration at its first use, because it may need a library that is not installed."""
        if name in ("django", "sql", "sqlalchemy", "testing"):
            return importlib.import_module(f"weir.{name}")
        raise AttributeError(f"module 'weir' has no attribute {name!r}")
