"""Machines with a fresh Debian, on which `systemd-nspawn` boots the real systemd."""

import os
import subprocess
from pathlib import Path

from machines import STATE, Machine, wait_for

# The root directory from `debootstrap`.
IMAGE = STATE / "debian"


def own_cgroups() -> list[Path]:
    """Returns the control groups of this process in which systemd tracks services: one, or two on a host with both versions."""
    base = Path("/sys/fs/cgroup")
    unified = base if (base / "cgroup.procs").exists() else base / "unified"
    mounts = {"name=systemd": base / "systemd", "": unified}
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    groups = [mounts[kind] / path.lstrip("/") for _, kind, path in lines if kind in mounts]
    return [group for group in groups if group.is_dir()]


def children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Debian(Machine):
    @staticmethod
    def running() -> list["Debian"]:
        return [Debian(marker.parent.name) for marker in STATE.glob("machines/*/is-debian")]

    @property
    def cgroups(self) -> list[Path]:
        """The machine's own control groups. In shared ones, stopping a service would stop it on all machines."""
        run_id = os.stat("/proc/self/ns/pid").st_ino
        return [parent / f"quipu-test-{run_id}-{self.name}" for parent in own_cgroups()]

    def create(self) -> None:
        self.create_disk(IMAGE)
        self.create_network()
        (self.directory / "is-debian").touch()
        (self.root / "etc/hosts").write_text((STATE / "hosts").read_text())
        (self.root / "etc/hostname").write_text(f"{self.name}\n")
        for group in self.cgroups:
            group.mkdir()

        join = "".join(f"echo $$ > {group}/cgroup.procs; " for group in self.cgroups)
        flags = ["--boot", "--register=no", "--keep-unit", "--link-journal=no", "--console=pipe", "--resolv-conf=off"]
        place = [
            f"--machine={self.name}",
            f"--directory={self.root}",
            f"--network-namespace-path=/run/netns/{self.name}",
        ]
        with self.log.open("ab") as log:
            command = ["sh", "-ec", f'{join}exec systemd-nspawn "$@"', "sh", *flags, *place]
            nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def has_booted() -> bool:
            if nspawn.poll() is not None:
                raise RuntimeError(f"systemd-nspawn exits with {nspawn.returncode}")
            inits = [pid for pid in children(nspawn.pid) if Path(f"/proc/{pid}/comm").read_text() == "systemd\n"]
            assert inits
            self.set_enter(["nsenter", "--all", "--root", "--wd=/", f"--target={inits[0]}"])
            return self.sh("systemctl is-system-running || true").strip() in ["running", "degraded"]

        wait_for(f"the boot of {self.name}", has_booted)

    def destroy(self) -> None:
        """Keeps the service's journal in the log, kills all processes, and deletes the disk."""
        with self.log.open("ab") as log:
            command = ["journalctl", "--quiet", f"--directory={self.root}/var/log/journal", "--unit=quipu"]
            subprocess.run(command, stdout=log, stderr=log, check=False)
        super().destroy()

        def remove_cgroups() -> bool:
            for group in self.cgroups:
                for directory, _, _ in os.walk(group, topdown=False):
                    os.rmdir(directory)
            return True

        wait_for(f"the end of the container {self.name}", remove_cgroups)

    def show(self, name: str) -> str:
        """Returns a property of the service."""
        return self.sh(f"systemctl show quipu --value --property={name}").strip()

    def status(self) -> str:
        return f"{self.show('ActiveState')} {self.show('UnitFileState')}"

    def fails(self, script: str) -> bool:
        return self.sh(f"if ({script}) > /dev/null; then echo no; fi") == ""

    def mount_disk(self, path: str) -> None:
        """Mounts an empty file system, as `mkfs` leaves it."""
        self.sh(f"mkdir -p {path}; mount -t tmpfs -o mode=755 disk {path}; mkdir -m 700 {path}/lost+found")
