"""The scenarios with the real systemd: the life of a cluster, starts that go wrong, and upgrades of the package."""

import subprocess
import sys
import time
from argparse import Namespace
from pathlib import Path

from clients import Load, Prometheus, call, until_healthy
from debian import Debian
from machines import wait_for
from manual import blocks, shell
from scenarios import SITES, check_one_lock, install, restore, targets


def boot(name: str) -> Debian:
    machine = Debian(name)
    machine.create()
    return machine


def ask(machine: Debian, command: str, port: int = 6379) -> str:
    """Sends a command to a server without TLS, once, and returns the first line of the reply."""
    return machine.sh(f"exec 3<>/dev/tcp/127.0.0.1/{port}; echo {command} >&3; head -1 <&3").strip()


def user_of(machine: Debian) -> str:
    return machine.sh(f"stat --format=%U /proc/{machine.show('MainPID')}").strip()


def run_with_released(package: Path, commands: str) -> None:
    """Runs the operator's commands with the program of an earlier package, which writes the settings of its time."""
    shell(f"dpkg-deb --extract {package} released")
    shell(f"(PATH=$PWD/released/usr/bin:$PATH\n{commands})")


def cluster(options: Namespace) -> None:
    """From three empty machines to a cluster, and through its maintenance under load. Tokyo has a disk for its data."""
    [create], [configure], [deploy] = (
        blocks("Create the files"),
        blocks("The production configuration"),
        blocks("systemd"),
    )
    [_, monitor], [replacement] = blocks("Check the cluster"), blocks("Replace a machine")
    [addition], [backup, restoration] = blocks("Add a machine"), blocks("Back up and restore")
    Path(options.package.name).symlink_to(options.package)
    paris, tokyo, oslo = machines = [boot(name) for name in SITES]
    tokyo.mount_disk("/var/lib/quipu")

    # An installation creates no cluster, even if the operator starts the service too early.
    install(paris, options.package)
    paris.sh("systemctl start quipu; test ! -e /var/lib/quipu")
    assert paris.status() == "inactive disabled"

    # The manual starts one site after the other, so a start that waited for the others would fail.
    shell(create + configure + deploy)
    assert [(machine.status(), user_of(machine)) for machine in machines] == [("active enabled", "quipu")] * 3
    prometheus = Prometheus(monitor)
    until_healthy(SITES)
    for batch in range(options.keys // 1000):
        call("paris", "MSET", *(word for key in range(1000) for word in [f"views:{batch}:{key}", "1"]))
    load = Load(SITES)

    # A rolling restart stops at the site with a bad file, which returns by itself once the file is right.
    tokyo.sh("echo 'logfile /var/log/quipu.log' >> /etc/quipu/quipu.conf")
    untouched = oslo.show("MainPID")
    [restart] = blocks("Restart the sites")
    assert shell(restart + 'echo "stopped at $site"').endswith("stopped at tokyo\n")
    assert oslo.show("MainPID") == untouched
    load.check(["paris", "oslo"])
    shell("configure tokyo")
    until_healthy(SITES)
    load.check(SITES)

    # The advised trial leaves nothing that keeps a later restore from working.
    for day in ["monday", "tuesday"]:
        restore(backup.replace("monday", day), restoration.replace("monday", day), "done", SITES, load)
    assert tokyo.sh("mountpoint -q /var/lib/quipu; ls -d /var/lib/quipu/old-*/site | wc -l") == "2\n"

    for machine in [oslo, tokyo, oslo] if options.long else [oslo]:
        machine.destroy()
        prometheus.until_alert("QuipuDown", targets([machine.name]), "firing" if options.long else "pending")
        load.check([site for site in SITES if site != machine.name])
        machine.create()
        shell(replacement.replace("oslo", machine.name))
        until_healthy(SITES)
        load.check(SITES)

    boot("lima")
    shell(addition)
    sites = [*SITES, "lima"]
    prometheus.reload()
    until_healthy(sites)
    load.check(sites)
    check_one_lock(sites, "lock")
    assert call("lima", "CONFIG GET", "maxmemory") == {"maxmemory": str(4 << 30)}
    assert call("lima", "DBSIZE") == options.keys + 4
    wait_for("the new target", lambda: prometheus.instances("quipu_ready == 1") == sorted(targets(sites)))

    # An upgrade restarts the service, which keeps its data.
    before = paris.show("MainPID")
    install(paris, options.package)
    assert paris.status() == "active enabled" and paris.show("MainPID") != before
    until_healthy(sites)
    load.check(sites)


def starts(options: Namespace) -> None:
    """A taken port, a long load, several cores, and a stop that the server has asked for."""
    machine = boot("paris")
    install(machine, options.package)
    # Some files of Redis have the second line. It must not keep the server from reporting that it is ready.
    machine.sh("mkdir /etc/quipu; printf 'metrics 9100\\nsupervised no\\n' > /etc/quipu/quipu.conf")

    # By default, systemd would give up after five starts.
    squat = "import socket, sys; port = socket.create_server(('127.0.0.1', 9100)); print(flush=True); sys.stdin.read()"
    command = ["nsenter", "--net=/run/netns/paris", sys.executable, "-c", squat]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout and other.stdout.readline()
        for _ in range(6):
            assert machine.fails("systemctl restart quipu")
        wait_for("further attempts", lambda: int(machine.show("NRestarts")) >= 2)
    wait_for("the service", lambda: machine.show("ActiveState") == "active")

    # The start reads this pipe after the data, and waits there for longer than its timeout.
    machine.sh("""
        exec 3<>/dev/tcp/127.0.0.1/6379
        for key in $(seq 100); do echo "SET $key $(head -c 25000 /dev/urandom | od -An -vtx1 | tr -d ' \\n')"; done >&3
        head -100 <&3
        systemctl stop quipu
        mkfifo /var/lib/quipu/synced-gate
        mkdir -p /run/systemd/system/quipu.service.d
        printf '[Service]\\nTimeoutStartSec=10\\nRestart=no\\n' > /run/systemd/system/quipu.service.d/short.conf
        systemctl daemon-reload
        systemctl start --no-block quipu""")
    time.sleep(15)
    assert machine.show("ActiveState") == "activating"
    machine.sh("echo 0 > /var/lib/quipu/synced-gate; rm -f /var/lib/quipu/synced-gate; systemctl start quipu")
    assert ask(machine, "DBSIZE") == ":100"

    machine.sh("""
        rm -r /run/systemd/system/quipu.service.d; systemctl daemon-reload; systemctl stop quipu
        rm -r /var/lib/quipu; printf 'ranges 2\\ncores 2\\n' >> /etc/quipu/quipu.conf
        systemctl start quipu""")
    assert [ask(machine, "PING", port) for port in [6379, 6380]] == ["+PONG"] * 2

    machine.sh("systemctl stop quipu; rm -r /var/lib/quipu; echo > /etc/quipu/quipu.conf; systemctl start quipu")
    ask(machine, "SHUTDOWN")
    wait_for("the stop", lambda: machine.show("ActiveState") == "inactive")


def upgrade(options: Namespace) -> None:
    """A rolling upgrade from the latest release under load, and the upgrades of a stopped and of a failing service."""
    [create], [deploy] = blocks("Create the files"), blocks("systemd")
    Path(options.previous_package.name).symlink_to(options.previous_package)
    machines = [boot(name) for name in SITES]

    run_with_released(options.previous_package, create)
    shell(deploy)
    until_healthy(SITES)
    load = Load(SITES)
    for machine in machines:
        load.check(SITES)
        before = machine.show("MainPID")
        install(machine, options.package)
        assert machine.status() == "active enabled" and machine.show("MainPID") != before
        until_healthy(SITES)
    load.check(SITES)

    single = boot("lima")
    install(single, options.previous_package)
    single.sh("echo QUIPU_PORT=7001 > /etc/quipu.env; systemctl start quipu")
    assert ask(single, "INCR count", 7001) == ":1"
    single.sh("systemctl stop quipu")
    install(single, options.package)
    assert single.status() == "inactive disabled"

    # Its data alone lets a service start.
    single.sh("rm /etc/quipu.env; systemctl start quipu")
    assert ask(single, "INCR count") == ":2"

    # An upgrade after which the server does not start fails. It can be completed after the repair.
    single.sh("echo QUIPU_MAXMEMORY=plenty > /etc/quipu.env")
    assert single.fails("dpkg --install /srv/operator/quipu.deb")
    single.sh("sed -i /plenty/d /etc/quipu.env; dpkg --configure quipu")
    assert wait_for("the server", lambda: ask(single, "GET count")) == "$1"

    single.sh("dpkg --purge quipu; test ! -e /usr/bin/quipu; test -e /var/lib/quipu/site")
    assert single.show("ActiveState") == "inactive"


def dynamic_user(options: Namespace) -> None:
    """The package takes over the data of dynamic users with the group `quipu-secrets`. Tokyo has a disk for its data."""
    [create], [deploy], [backup, restoration] = (
        blocks("Create the files"),
        blocks("systemd"),
        blocks("Back up and restore"),
    )
    Path(options.dynamic_user_package.name).symlink_to(options.dynamic_user_package)
    paris, tokyo, oslo = machines = [boot(name) for name in SITES]
    tokyo.sh("install -d -m 700 /var/lib/private")
    tokyo.mount_disk("/var/lib/private/quipu")

    run_with_released(options.dynamic_user_package, create)
    shell(deploy.replace("-g quipu ", "-g quipu-secrets "))
    until_healthy(SITES)
    load = Load(SITES)
    for machine in machines:
        load.check(SITES)
        install(machine, options.package)
        assert (machine.status(), user_of(machine)) == ("active enabled", "quipu")
        machine.sh("grep -q ^quipu: /etc/passwd")
        until_healthy(SITES)
    load.check(SITES)
    for machine in [paris, oslo]:
        machine.sh("test ! -L /var/lib/quipu; test ! -e /var/lib/private/quipu; test -e /var/lib/quipu/site")

    # Today's commands work on these machines.
    shell(deploy[: deploy.index("deploy()")] + "for site in paris tokyo oslo; do configure $site; done")
    restore(backup, restoration, "done", SITES, load)

    # The disk can move to its new place.
    tokyo.sh("""
        systemctl stop quipu
        rm /var/lib/quipu /etc/systemd/system/quipu.service.d/private-disk.conf
        mkdir /var/lib/quipu; mount --bind /var/lib/private/quipu /var/lib/quipu; umount /var/lib/private/quipu
        systemctl daemon-reload; systemctl start quipu""")
    until_healthy(SITES)
    load.check(SITES)


ALL = {scenario.__name__: scenario for scenario in [cluster, starts, upgrade, dynamic_user]}
