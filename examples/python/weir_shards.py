"""Deprecated: use the package weir, from sdk/python. This module forwards the names that handlers have used."""

from collections.abc import Callable

from weir import Fatal, Fenced, NotOwner, Shard
from weir._placements import pair_hash

__all__ = ["Fatal", "Fenced", "Handler", "LeaseLapsed", "Shard", "pair_hash"]

Handler = Callable[[Shard], None]
LeaseLapsed = NotOwner
