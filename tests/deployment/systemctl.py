#!/usr/bin/python3
"""A stand-in for `systemctl` on a machine of the test. It runs the command of the installed unit as a dynamic user.

systemd itself evaluates the conditions. The service is not restarted after a failure, and has no sandbox.
"""

import grp
import os
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

UNIT = Path("/usr/lib/systemd/system/quipu.service")
ENABLED = Path("/etc/systemd/system/multi-user.target.wants/quipu.service")
PID = Path("/run/quipu.pid")
USER = 61234

MODELLED = "DynamicUser Environment EnvironmentFile ExecStart StateDirectory StateDirectoryMode SupplementaryGroups"
IGNORED = "After Description LimitNOFILE PrivateDevices ProtectHome ProtectSystem Restart WantedBy Wants"


def is_active() -> bool:
    try:
        return Path(f"/proc/{PID.read_text()}/stat").read_text().split()[2] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def assignments(text: str) -> list[tuple[str, str]]:
    lines = [line.partition("=") for line in text.splitlines() if "=" in line and not line.startswith("#")]
    return [(name, value) for name, _, value in lines]


def start() -> None:
    lines = assignments(UNIT.read_text().replace("%S", "/var/lib"))
    unit = {name: value for name, value in lines if not name.startswith("Condition")}
    assert set(unit) <= set(f"{MODELLED} {IGNORED}".split()), f"the stand-in lacks a directive of {unit}"
    assert unit["DynamicUser"] == "yes"
    conditions = [f"{name}={value}" for name, value in lines if name not in unit]
    if is_active() or conditions and subprocess.call(["systemd-analyze", "condition", *conditions]) != 0:
        return

    environment = dict(assignments("\n".join(value for name, value in lines if name == "Environment")))
    file = Path(unit["EnvironmentFile"].removeprefix("-"))
    if file.exists() or not unit["EnvironmentFile"].startswith("-"):
        environment.update(assignments(file.read_text()))

    state = Path("/var/lib/private", unit["StateDirectory"])
    state.mkdir(int(unit["StateDirectoryMode"], 8), parents=True, exist_ok=True)
    state.parent.chmod(0o711)
    os.chown(state, USER, USER)
    if not (link := Path("/var/lib", state.name)).is_symlink():
        link.symlink_to(f"private/{state.name}")

    with open("/var/log/quipu.log", "ab") as log:
        process = subprocess.Popen(
            shlex.split(unit["ExecStart"]),
            env=environment,
            cwd="/",
            user=USER,
            group=USER,
            extra_groups=[grp.getgrnam(name).gr_gid for name in unit.get("SupplementaryGroups", "").split()],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    PID.write_text(str(process.pid))


def stop() -> None:
    if is_active():
        os.kill(int(PID.read_text()), signal.SIGTERM)
    deadline = time.monotonic() + 90
    while is_active():
        assert time.monotonic() < deadline, "systemd would kill the service"
        time.sleep(0.05)


def main() -> None:
    match sys.argv[1:]:
        case ["daemon-reload"]:
            pass
        case ["enable", *flags, "quipu"]:
            ENABLED.parent.mkdir(parents=True, exist_ok=True)
            if not ENABLED.is_symlink():
                ENABLED.symlink_to(UNIT)
            if flags == ["--now"]:
                start()
        case ["disable", "--now", "quipu"]:
            ENABLED.unlink(missing_ok=True)
            stop()
        case ["start", "quipu"]:
            start()
        case ["stop", "quipu"]:
            stop()
        case ["restart" | "try-restart" as verb, "quipu"]:
            if verb == "restart" or is_active():
                stop()
                start()
        case ["status", "quipu"]:
            print("active" if is_active() else "inactive", "enabled" if ENABLED.is_symlink() else "disabled")
        case other:
            sys.exit(f"the stand-in lacks `systemctl {' '.join(other)}`")


main()
