"""The package must not surprise an application by changing other libraries, or by reading its code."""

import ast
import graphlib
import json
import subprocess
import sys
from pathlib import Path

import weir

SOURCE = Path(weir.__file__).parent
MANUAL = Path(__file__).parents[3] / "docs/reference/python.md"

# What stays replaced in the whole process. The manual also lists what a block changes on its own connection.
REPLACED = {
    "concurrent.futures.thread.ThreadPoolExecutor.submit": "ThreadPoolExecutor.submit",
    "django.db.backends.utils.CursorWrapper._execute_with_wrappers": "_execute_with_wrappers",
    "django.db.backends.utils.CursorWrapper.callproc": "callproc",
    "django.db.backends.utils.CursorWrapper.__getattr__": "__getattr__",
    "django.db.backends.utils.CursorDebugWrapper.debug_sql": "debug_sql",
    "sqlalchemy.orm.session.Session._close_impl": "Session._close_impl",
    "sqlalchemy.orm.session.Session.__exit__": "Session.__exit__",
    "sqlalchemy.ext.asyncio.session.AsyncSession.__aexit__": "AsyncSession.__aexit__",
    "loop.run_in_executor": "run_in_executor",
    "anyio._backends._asyncio.run_sync_in_worker_thread": "run_sync_in_worker_thread",
}

# Uses every integration in a handler, and then looks in all modules and their classes for functions of the package.
PROGRAM = """
import asyncio, concurrent.futures, json, logging, sqlite3, sys, threading
import anyio.to_thread, django, django.conf, sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "django"}})
django.setup()
import weir, weir.django, weir.sql, weir.sqlalchemy
weir.django.reject_unfenced_writes()

def transact(shard):
    with weir.django.atomic(shard):
        logging.error("an error")
    with weir.sqlalchemy.Database(sqlalchemy.create_engine("sqlite:///orm")).session(shard) as session:
        session.execute(sqlalchemy.text("SELECT 1"))
    weir.sql.Database(lambda: sqlite3.connect("plain")).run(shard, lambda cursor: None)
    threading.Thread(target=int).start()

def is_ours(value):
    inner = {"method": "__func__", "staticmethod": "__func__", "classmethod": "__func__", "partial": "func"}
    while type(value).__name__ in inner:
        value = getattr(value, inner[type(value).__name__])
    return type(value) is type(is_ours) and value.__code__.co_filename.startswith(weir.__path__[0])

def replaced():
    owners = {"loop": asyncio.get_running_loop()}
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] not in ("weir", "__main__"):
            owners[name] = module
            classes = [value for value in vars(module).values() if issubclass(type(value), type)]
            owners |= {f"{name}.{cls.__name__}": cls for cls in classes if cls.__module__ == name}
    found = [f"{owner}.{name}" for owner in owners for name, value in vars(owners[owner]).items() if is_ours(value)]
    return found + ["logging's record factory"] * (logging.getLogRecordFactory() is not logging.LogRecord)

async def main():
    async def handle(shard):
        await anyio.to_thread.run_sync(int)
        await asyncio.to_thread(transact, shard)
        done.set()
        await asyncio.Event().wait()

    done = asyncio.Event()
    weir.sqlalchemy.AsyncDatabase(create_async_engine("postgresql+asyncpg://"))
    async with weir.Worker(weir.Config("g", count=1, servers=sys.argv[1:]), handle):
        await done.wait()
        print(json.dumps(replaced()))

asyncio.run(main())
"""


def test_the_manual_lists_all_that_stays_replaced(weir_cluster, tmp_path):
    line = [sys.executable, "-c", PROGRAM, *weir_cluster.servers]
    found = json.loads(subprocess.run(line, cwd=tmp_path, stdout=subprocess.PIPE, check=True, timeout=120).stdout)
    assert {name.replace(".AsyncIOBackend", "") for name in found} == set(REPLACED)  # AnyIO 4 has that class
    section = MANUAL.read_text().partition("## What the package replaces")[2].partition("\n## ")[0]
    assert [name for name in REPLACED.values() if f"`{name}`" not in section] == []


def modules_that_use(*names):
    def uses(node):
        imported = [alias.name for alias in node.names] if isinstance(node, (ast.Import, ast.ImportFrom)) else []
        return set(names) & {getattr(node, "attr", None), getattr(node, "module", None), *imported}

    files = [file for file in SOURCE.rglob("*.py") if file.parent.name != "v1"]
    return {file.stem for file in files if any(map(uses, ast.walk(ast.parse(file.read_text()))))}


def test_the_package_reads_no_bytecode_and_no_frame_of_the_application():
    assert not modules_that_use("dis", "monitoring", "settrace", "setprofile", "co_code", "_current_frames")
    frames = ("_getframe", "currentframe", "stack", "extract_stack", "f_back", "tb_frame", "cr_frame", "gr_frame")
    # The log notes which line of the package has called it, and the other module looks for SQLAlchemy's own frame.
    assert modules_that_use(*frames) == {"_log", "session_writes"}


def test_no_further_module_changes_the_class_of_an_object():
    """These replace the classes of connections, cursors and sessions, which the first test cannot find."""
    assert modules_that_use("assign") == {"guard", "async_drivers", "attribute_reads"}


def test_imports_have_no_cycle():
    """That includes the imports for type checkers, which would hide one."""
    imports = {
        ".".join(("weir", *path.relative_to(SOURCE).with_suffix("").parts)): {
            node.module for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.ImportFrom)
        }
        for path in SOURCE.rglob("*.py")
    }
    order = list(graphlib.TopologicalSorter(imports).static_order())
    assert order.index("weir._ownership") < order.index("weir._arrival") < order.index("weir._shard")
