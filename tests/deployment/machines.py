"""Machines in Linux namespaces. Each has its own address, and its own writable view of this machine's files.

All state is in `/run`, which `isolate` makes private. So a stand-in can use a machine that another process has created.
"""

import os
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

ROOT = Path(__file__).resolve().parents[2]
STATE = Path("/run/quipu-test")
PROGRAMS = STATE / "bin"
PATIENCE = 300
SYSTEM_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# The directory in which `ssh` begins on a machine.
LOGIN = "/srv/operator"

PODS = [f"quipu-{number}" for number in range(3)]
HOSTS = ["paris", "tokyo", "oslo", "lima", "ann", "bob", "cyd", "nats-1", "nats-2", "nats-3", *PODS, "job"]

T = TypeVar("T")


def run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, f"{command} exits with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def wait_for(what: str, attempt: Callable[[], T], errors: tuple[type[Exception], ...] = ()) -> T:
    """Repeats an attempt until its result is true. It may fail with an assertion, or with one of `errors`."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            if result := attempt():
                return result
            last = repr(result)
        except (AssertionError, OSError, *errors) as error:
            last = str(error)
        if time.monotonic() > deadline:
            raise TimeoutError(f"still waiting for {what}: {last}")
        time.sleep(0.3)


def isolate() -> None:
    """Prepares new namespaces for mounts, processes and the network. The real root directory becomes read-only."""
    assert os.getpid() == 1, "this process has no namespaces of its own"
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
    run("mount", "-o", "remount,bind,ro", "/")
    for directory in [PROGRAMS, STATE / "logs", STATE / "tmp"]:
        directory.mkdir(parents=True)

    names = [f"{Machine(name).address} {name} {name}.quipu-sites.shop.svc\n" for name in HOSTS]
    (STATE / "hosts").write_text("127.0.0.1 localhost\n" + "".join(names))
    run("mount", "--bind", STATE / "hosts", "/etc/hosts")
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "name", "switch", "type", "bridge")
    run("ip", "link", "set", "switch", "address", "02:00:00:00:00:01", "up")
    run("ip", "address", "add", "192.0.2.1/24", "dev", "switch")


@dataclass(frozen=True)
class Machine:
    name: str

    @property
    def number(self) -> int:
        return 10 + HOSTS.index(self.name)

    @property
    def address(self) -> str:
        return f"192.0.2.{self.number}"

    @property
    def directory(self) -> Path:
        return STATE / "machines" / self.name

    @property
    def root(self) -> Path:
        return self.directory / "root"

    @property
    def log(self) -> Path:
        return STATE / "logs" / self.name

    @property
    def enter(self) -> list[str]:
        """The words that precede a command on this machine. They are in a file, which the stand-in for `ssh` reads."""
        return (self.directory / "enter").read_text().split()

    def set_enter(self, words: list[str]) -> None:
        (self.directory / "enter").write_text(" ".join(words))

    def create(self) -> None:
        """Creates a machine with the files of this one, and without a service manager."""
        self.create_disk(Path("/"))
        self.create_network()
        run("mount", "-t", "proc", "proc", self.root / "proc")
        run("mount", "--bind", "/dev", self.root / "dev")
        run("mount", "--bind", STATE / "hosts", self.root / "etc/hosts")
        self.set_enter(["nsenter", f"--net=/run/netns/{self.name}", "chroot", str(self.root)])
        self.sh("rm -rf /etc/quipu /etc/quipu.env /var/lib/quipu /var/lib/private/quipu /run/systemd")

    def create_disk(self, image: Path) -> None:
        for part in ["root", "upper", "work"]:
            (self.directory / part).mkdir(parents=True)
        layers = f"lowerdir={image},upperdir={self.directory}/upper,workdir={self.directory}/work"
        run("mount", "-t", "overlay", "-o", layers, "overlay", self.root)
        (self.root / LOGIN.lstrip("/")).mkdir(parents=True, exist_ok=True)

    def create_network(self) -> None:
        link = f"link{self.number}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", "name", link, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", link, "master", "switch", "up")

        # A replacement has the same hardware address, so that no neighbour has a stale one.
        inside = ["ip", "-netns", self.name]
        run(*inside, "link", "set", "lo", "up")
        run(*inside, "link", "set", "eth0", "address", f"02:00:00:00:00:{self.number}", "up")
        run(*inside, "address", "add", f"{self.address}/24", "dev", "eth0")

    def sh(self, script: str) -> str:
        return run(*self.enter, "env", "-i", f"PATH={SYSTEM_PATH}", "bash", "-ec", script)

    def mount(self, source: Path, target: str, *, is_read_only: bool = False) -> None:
        self.sh(f"mkdir -p {target}" if source.is_dir() else f"mkdir -p $(dirname {target}); touch {target}")
        run("mount", "--bind", "-o", "ro" if is_read_only else "rw", source, f"{self.root}{target}")

    def processes(self) -> list[int]:
        return [int(pid) for pid in run("ip", "netns", "pids", self.name).split()]

    def destroy(self) -> None:
        """Kills all processes, and deletes the disk."""
        for pid in self.processes():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_for(f"the end of {self.name}", lambda: not self.processes())
        run("ip", "link", "delete", f"link{self.number}")
        run("ip", "netns", "delete", self.name)
        run("umount", "--recursive", "--lazy", self.root)
        run("rm", "-r", "--one-file-system", self.directory)
