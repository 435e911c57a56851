"""The manual's page, from which the test takes its programs and settings."""

import re
import sys
from pathlib import Path
from types import ModuleType

ROOT = Path(__file__).resolve().parents[2]
TEXT = (ROOT / "docs/server/counting.md").read_text()

# Each program follows a link to its file.
PROGRAMS = dict(re.findall(r"examples/counting/(\w+)\.py\)[^`]*```python\n(.*?)```", TEXT, re.DOTALL))
[MERGED] = re.findall(r"^merge (.+)$", TEXT, re.MULTILINE)


def check_files() -> None:
    """Checks that the page has exactly the programs in `examples/counting`, which the linters read."""
    files = {path.stem: path.read_text() for path in (ROOT / "examples/counting").glob("*.py")}
    for name in files | PROGRAMS:
        assert files.get(name) == PROGRAMS.get(name), f"counting.md differs from examples/counting/{name}.py"
    assert TEXT.count("```python") == len(files), "counting.md has a program without a file"


def load(name: str, right: str = "", wrong: str = "") -> ModuleType:
    """Runs a program of the page, optionally with one text replaced by another."""
    assert right in PROGRAMS[name], f"{name}.py no longer contains {right!r}"
    module = ModuleType(name)
    exec(compile(PROGRAMS[name].replace(right, wrong), f"{name}.py", "exec"), vars(module))  # noqa: S102
    return module


# The recipes import this one.
sites = sys.modules["sites"] = load("sites")
