"""Usage: python_api.py OLD NEW

Prints the changes between two copies of sdk/python that can break a program which was written against the first.

A name is public if a module without a leading underscore lists it in __all__, and so are the members of such a class.
A parameter is named like a member of its function or class, so that the manual can show or list it by itself.
The contents of the generated modules are left to the comparison of the protobuf files.
"""

import ast
import importlib
import inspect
import re
import sys
import tomllib
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

# A fact is a name and something that programs may rely on. A later version must keep every fact, except for those that
# begin with REQUIRES: of those it must add none.
Fact = tuple[str, str]
REQUIRES = "requires the argument "
# Only the package creates these objects, so their constructors are private.
CREATED_BY_THE_PACKAGE = {"weir.Assignment", "weir.Shard"}
PROTOCOLS = {"__call__", "__contains__", "__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__len__"}


def spelled(value: object) -> str:
    """Returns an annotation or a default without the private modules, between which a class may move."""
    return re.sub(r"\bweir\.(_\w+\.)(\w+\.)*", "", inspect.formatannotation(value))


def signature_facts(name: str, function: Any) -> Iterator[Fact]:
    signature = inspect.signature(function)
    for position, p in enumerate(signature.parameters.values()):
        if p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD):
            yield name, f"takes {p.kind.description} arguments"
            continue
        if p.kind != p.KEYWORD_ONLY:
            yield name, f"takes {p.name} at position {position}"
        if p.default is p.empty:
            yield name, REQUIRES + p.name
        parameter = f"{name}.{p.name}"
        yield parameter, "exists"
        if p.kind != p.POSITIONAL_ONLY:
            yield parameter, "is a keyword"
        if p.annotation is not p.empty:
            yield parameter, f"has the type {spelled(p.annotation)}"
        if p.default is not p.empty:
            yield parameter, f"has the default {spelled(p.default)}"
    if signature.return_annotation is not signature.empty:
        yield name, f"returns {spelled(signature.return_annotation)}"
    yield name, "is awaited" if inspect.iscoroutinefunction(function) else "is called without await"


def assigned_attributes(cls: type) -> Iterator[str]:
    """Reads the source, because an attribute that a method assigns does not exist in the class."""
    for node in ast.walk(ast.parse(inspect.getsource(cls))):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            yield node.attr


def class_facts(name: str, cls: type) -> Iterator[Fact]:
    own = [base for base in cls.__mro__ if base.__module__.partition(".")[0] == "weir"]
    for base in cls.__mro__[1:]:
        if base in (tuple, Exception) or base.__name__ in sys.modules["weir"].__all__:
            yield name, f"is a subclass of {base.__name__}"
    if name not in CREATED_BY_THE_PACKAGE and any({"__init__", "__new__"} & vars(base).keys() for base in own):
        yield from signature_facts(name, cls)
    members = {m for base in own for m in (*vars(base), *inspect.get_annotations(base), *assigned_attributes(base))}
    for member in members:
        if member.startswith("_") and member not in PROTOCOLS:
            continue
        value = getattr(cls, member, None)
        yield f"{name}.{member}", "exists"
        if inspect.isfunction(value) or inspect.ismethod(value):
            yield from signature_facts(f"{name}.{member}", value)
        else:
            yield f"{name}.{member}", "is an attribute"
        if isinstance(value, bool | int | float | str):
            yield f"{name}.{member}", f"has the default {value!r}"
        if isinstance(value, property) and value.fset:
            yield f"{name}.{member}", "can be assigned"


def package_facts(root: Path) -> Iterator[Fact]:
    project = tomllib.loads((root / "pyproject.toml").read_text())["project"]
    yield f"the distribution {project['name']}", "exists"
    for extra in project.get("optional-dependencies", {}):
        yield f"the extra {extra}", "exists"
    for group, entries in project.get("entry-points", {}).items():
        yield from ((f"the entry point {group}:{entry}", "exists") for entry in entries)
    sys.path.insert(0, str(root / "src"))
    for path in (root / "src").glob("weir/**/*.py"):
        module = ".".join(path.relative_to(root / "src").with_suffix("").parts).removesuffix(".__init__")
        if "._" in module:
            continue
        yield module, "exists"
        if module.startswith("weir.v1"):
            continue
        loaded = importlib.import_module(module)
        for member in loaded.__all__:
            name, value = f"{module}.{member}", getattr(loaded, member)
            yield name, "exists"
            if inspect.isclass(value):
                yield from class_facts(name, value)
            elif callable(value):
                yield from signature_facts(name, value)


def collect(root: Path) -> set[Fact]:
    return set(package_facts(root))


def facts(root: str) -> set[Fact]:
    """Uses a new process, because one interpreter cannot import two versions of a package."""
    with ProcessPoolExecutor(1) as process:
        return process.submit(collect, Path(root)).result()


def main(old_root: str, new_root: str) -> None:
    old, new = facts(old_root), facts(new_root)
    print(f"python: comparing {sum(what == 'exists' for _, what in old)} names", file=sys.stderr)
    removed = old - new
    for name, what in sorted(removed):
        if what == "exists":
            if (name.rpartition(".")[0], "exists") not in removed:  # a removed parent stands for its members
                print(f"{name}: removed")
        elif (name, "exists") in new and not what.startswith(REQUIRES):
            print(f"{name}: no longer {what}")
    for name, what in sorted(new - old):
        if (name, "exists") in old and what.startswith(REQUIRES):
            print(f"{name}: now {what}")


if __name__ == "__main__":
    main(*sys.argv[1:])
