"""Deprecated: use the package weir, from sdk/python. This module forwards the names that it used to define."""

from dataclasses import dataclass

import weir
from weir import Fatal, Fenced, Shard, run
from weir_shards import LeaseLapsed

__all__ = ["Config", "Fatal", "Fenced", "LeaseLapsed", "Shard", "run"]


@dataclass(frozen=True)
class Config(weir.Config):
    stop_grace: float = 30.0

    @property
    def node(self) -> str:
        return f"{self.group}/{self.name}"
