"""The commands of `docs/server/deploy.md`, and the operator's shell that runs them."""

import re
import sys
from pathlib import Path

from machines import LOGIN, PROGRAMS, ROOT, STATE, SYSTEM_PATH, run

TEXT = (ROOT / "docs/server/deploy.md").read_text()
SECTIONS = dict(re.findall(r"^#+ ([^\n]+)\n(.*?)(?=^#+ |\Z)", TEXT, re.DOTALL | re.MULTILINE))

# The directory of the operator.
DESK = STATE / "desk"

STAND_INS = {
    "ssh": f'''exec $(cat {STATE}/machines/$1/enter) env -i PATH={SYSTEM_PATH} sh -c "cd {LOGIN} && ${{*:2}}"''',
    "scp": f'''target=${{!#}}; cp -H "${{@:1:$#-1}}" "{STATE}/machines/${{target%:*}}/root{LOGIN}/${{target#*:}}"''',
    "docker": f'exec "{sys.executable}" "{Path(__file__).with_name("containers.py")}" docker "$@"',
    "kubectl": f'exec "{sys.executable}" "{Path(__file__).with_name("containers.py")}" kubectl "$@"',
}


def blocks(heading: str) -> list[str]:
    return re.findall(r"^```(?:sh|python)\n(.*?)^```", SECTIONS[heading], re.DOTALL | re.MULTILINE)


def example(page: str, language: str, word: str) -> str:
    """Returns the one example of another page of the manual that has this word."""
    examples = re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.DOTALL | re.MULTILINE)
    [found] = [str(text) for text in examples if word in text]
    return found


def check_all_used(scenarios: str) -> None:
    """Fails if the page has a section with commands that the source of the scenarios does not read."""
    unused = [heading for heading in SECTIONS if blocks(heading) and f'blocks("{heading}")' not in scenarios]
    assert not unused, f"no scenario runs the commands of {unused}"


def prepare_desk(quipu: Path) -> None:
    (PROGRAMS / "quipu").symlink_to(quipu)
    for name, script in STAND_INS.items():
        (PROGRAMS / name).write_text(f"#!/bin/bash\n{script}\n")
        (PROGRAMS / name).chmod(0o755)
    DESK.mkdir()
    (DESK / "deploy").symlink_to(ROOT / "deploy")
    (DESK / "node_modules").symlink_to(ROOT / "target/tools/javascript/node_modules")
    (STATE / "shell").touch()


def shell(commands: str) -> str:
    """Runs commands, all of which must succeed. Their functions and variables stay for the next call."""
    save = "(declare -f; export -p; declare -p $(compgen -v | grep -x '[a-z]*')) > $state"
    return run("bash", "-eo", "pipefail", "-c", f"state={STATE}/shell; . $state\n{commands}\n{save}")
