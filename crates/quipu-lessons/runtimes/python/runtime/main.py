#!/usr/bin/env python3
"""Starts the function `node` of `../node.py`."""

import sys
import types
from pathlib import Path

# With PYTHONSAFEPATH, Python does not search the script's directory.
sys.path.insert(0, str(Path(__file__).resolve().parent))

from member import ServiceError
from stdio import serve

PATH = Path(__file__).absolute().parent.parent / "node.py"
CODE = compile(PATH.read_bytes(), str(PATH), "exec")
sys.path.append(str(PATH.parent))


def load() -> object:
    """Evaluates the source as in the browser, where `ServiceError` needs no import."""
    module = sys.modules["node"] = types.ModuleType("node")
    names = vars(module)
    names.update(__file__=str(PATH), ServiceError=ServiceError)
    exec(CODE, names)  # noqa: S102
    if "node" not in names:
        sys.exit("node.py has no function `node(event, cx)`.")
    return names["node"]


# In virtual time, the lines above run once, and each node is a copy of this process.
if hasattr(sys, "quipu_become_node"):
    sys.quipu_become_node()
serve(load)  # type: ignore[no-untyped-call]
