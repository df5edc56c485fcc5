"""Deprecated: use the package weir, from sdk/python. This module forwards the names that it used to define."""

from weir._lease import CLOCK, CLOCK_CLASS, IncarnationEnded, Lease, Period, now

__all__ = ["CLOCK", "CLOCK_CLASS", "IncarnationEnded", "Lease", "Period", "now"]
