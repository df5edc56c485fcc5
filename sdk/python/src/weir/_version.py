"""The version of the package, which is that of the Weir release that it belongs to."""

VERSION = "0.8.0.dev0"
