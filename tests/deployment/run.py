"""Follows `docs/server/deploy.md` on machines in Linux namespaces. It needs root, and changes no real file.

`cargo xtask check deployment` builds the packages, and runs `scenarios.py`. `dpkg`, the package's scripts,
Prometheus, NATS and the clients are the real ones. `ssh`, `docker` and `kubectl` are stand-ins.
`cargo xtask check long-deployment` runs those of `service.py`, whose machines boot the real systemd.
"""

import argparse
import os
import sys
import time
from pathlib import Path

import manual
import scenarios
import service
from debian import IMAGE, Debian
from machines import PROGRAMS, STATE, SYSTEM_PATH, isolate

SCENARIOS = scenarios.ALL | service.ALL
UNSHARE = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]


def main() -> None:
    def path(text: str) -> Path:
        return Path(text).resolve(strict=True)

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("--quipu", type=path, required=True, help="the program")
    parser.add_argument("--package", type=path, help="the Debian package")
    parser.add_argument("--previous-package", type=path, help="the package of the latest release")
    parser.add_argument("--dynamic-user-package", type=path, help="a package whose service runs as a dynamic user")
    parser.add_argument("--debian", type=path, help="a root directory from `debootstrap`, with systemd")
    parser.add_argument("--long", action="store_true", help="use more keys, machines and ranges")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    options.keys = 100_000 if options.long else 1000

    if not options.isolated:
        # All processes and mounts of the test end with the first process of its namespaces.
        sudo = [] if os.geteuid() == 0 else ["sudo", "--non-interactive"]
        environment = ["env", "-i", f"PATH={PROGRAMS}:{os.environ['PATH']}:{SYSTEM_PATH}"]
        command = [*sudo, *environment, *UNSHARE, sys.executable, "-B", *sys.argv, "--isolated"]
        os.execvp(command[0], command)

    manual.check_all_used(Path(scenarios.__file__).read_text() + Path(service.__file__).read_text())
    isolate()
    if options.debian:
        IMAGE.symlink_to(options.debian)
    manual.prepare_desk(options.quipu)
    os.environ["TMPDIR"] = str(STATE / "tmp")
    os.chdir(manual.DESK)

    begin = time.monotonic()
    try:
        try:
            SCENARIOS[options.scenario](options)
        finally:
            # Their control groups would outlast the namespaces.
            for machine in Debian.running():
                machine.destroy()
    except BaseException:
        for log in sorted((STATE / "logs").iterdir()):
            print(f"--- {log.name}\n{log.read_text()[-3000:]}", file=sys.stderr)
        raise
    print(f"{options.scenario}: passed in {time.monotonic() - begin:.0f} s")


main()
