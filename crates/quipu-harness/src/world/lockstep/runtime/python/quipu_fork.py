"""A fork server: starts Python and imports the program's standard modules once, and forks a process for each node.

The server never runs code that depends on a node, so each node starts from the same state.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import os
import re
import signal
import sys

# The shim replaces these functions after this module has loaded.
from os import _exit, getpid, kill

from quipu_link import Link

PRELOADABLE = frozenset(
    {
        "argparse",
        "asyncio",
        "concurrent.futures",
        "copy",
        "dataclasses",
        "decimal",
        "fractions",
        "hashlib",
        "inspect",
        "json",
        "logging",
        "pathlib",
        "pickle",
        "secrets",
        "sqlite3",
        "statistics",
        "traceback",
        "typing",
        "uuid",
    }
)
"""Standard modules that are slow to import, and that keep no random number or directory from their import."""

IMPORT = re.compile(r"^[ \t]*(?:from +([\w.]+) +import|import +([\w., ]+))", re.MULTILINE)


def source_of(path: str) -> str:
    """Returns the text of a file, or nothing if it cannot be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def preload(script: str) -> None:
    """Imports the preloadable modules that a script names, itself or through the modules beside it."""
    directory = os.path.dirname(os.path.realpath(script))
    paths = [script]
    for path in paths:
        for package, modules in IMPORT.findall(source_of(path)):
            for name in re.findall(r"[\w.]+", package or modules):
                stem = os.path.join(directory, *name.split("."))
                own = [file for file in (f"{stem}.py", f"{stem}/__init__.py") if os.path.isfile(file)]
                paths.extend(file for file in own if file not in paths)
                if name in PRELOADABLE and not own:
                    # The program's own import reports a module that this installation lacks.
                    with contextlib.suppress(ImportError):
                        importlib.import_module(name)


def fork_nodes(link: Link) -> None:
    """Forks at each `start`, and reports the end of the child. Returns only in a child."""
    # A collection in a child would write to all objects, and so copy their pages.
    gc.freeze()
    gc.enable()
    while True:
        command = link.receive()
        # This resets the collector's counters, so that it runs at the same points in each run of a seed.
        gc.collect()
        child = os.fork()
        if child == 0:
            link.start(command)
            return

        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        if code < 0:
            end_by_signal(-code)
        link.finish(b"exit %d\n" % code)


def end_by_signal(number: int) -> None:
    """Ends the server as its child has ended. The simulator takes the signal from the process."""
    with contextlib.suppress(OSError):
        signal.signal(number, signal.SIG_DFL)
    kill(getpid(), number)
    _exit(1)


def main_script() -> str:
    """Returns the path of the program's first file, if the command line shows it."""
    arguments = getattr(sys, "orig_argv", [])
    if sys.argv[0] == "-m" and "-m" in arguments:
        return str(arguments[arguments.index("-m") + 1]).replace(".", "/") + ".py"
    return sys.argv[0]
