"""Runs a Python program in virtual time. Python imports this module at startup, from `PYTHONPATH`."""

import gc
import importlib.machinery
import importlib.util
import os
import sys

import quipu_fork
import quipu_globals
import quipu_streams
import quipu_threads
from quipu_link import Link
from quipu_scheduler import Scheduler

FORK_HOOK = "quipu_become_node"
"""A script that contains this name calls that function of `sys` itself, after the work that all nodes share."""


def run_hidden_sitecustomize() -> None:
    """Runs the installation's own `sitecustomize`, which this one hides. Homebrew sets its paths there."""
    others = [entry for entry in sys.path if entry != os.path.dirname(__file__)]
    spec = importlib.machinery.PathFinder.find_spec("sitecustomize", others)
    if spec and spec.loader:
        spec.loader.exec_module(importlib.util.module_from_spec(spec))


def install() -> None:
    # Imports create many objects and little garbage. The fork server turns the collector on again.
    gc.disable()
    link = Link()
    try:
        scheduler = Scheduler(link)
        # The globals come first, because they change the hash of threads.
        quipu_globals.install(scheduler)
        quipu_threads.install(scheduler)
        quipu_streams.install(scheduler)
    except Exception as error:  # noqa: BLE001
        # Python would print the error and run the program in real time.
        link.escape(f"Quipu's shim does not support Python {sys.version.split()[0]} ({error!r})")

    def become_node() -> None:
        quipu_fork.fork_nodes(link)
        quipu_globals.identity.draw(link)
        scheduler.start()

    script = quipu_fork.main_script()
    if FORK_HOOK in quipu_fork.source_of(script):
        setattr(sys, FORK_HOOK, become_node)
    else:
        quipu_fork.preload(script)
        become_node()


run_hidden_sitecustomize()
install()
