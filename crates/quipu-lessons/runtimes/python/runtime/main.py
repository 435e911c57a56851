#!/usr/bin/env python3
"""Starts the function `node` of `../node.py`."""

import sys
import types
from pathlib import Path

from member import ServiceError
from stdio import serve


def load() -> object:
    """Evaluates the source as in the browser, where `ServiceError` needs no import."""
    path = Path(__file__).absolute().parent.parent / "node.py"
    sys.path.append(str(path.parent))
    module = sys.modules["node"] = types.ModuleType("node")
    names = vars(module)
    names.update(__file__=str(path), ServiceError=ServiceError)
    exec(compile(path.read_bytes(), str(path), "exec"), names)  # noqa: S102
    if "node" not in names:
        sys.exit("node.py has no function `node(event, cx)`.")
    return names["node"]


serve(load)  # type: ignore[no-untyped-call]
