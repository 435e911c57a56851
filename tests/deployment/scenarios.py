"""What an operator does with the commands of the manual, and what must be true after each step."""

import stat
import subprocess
from argparse import Namespace
from pathlib import Path

import containers
from clients import Load, Prometheus, call, connect, http_status, presents, until_healthy
from machines import PODS, Machine, run, wait_for
from manual import blocks, example, shell

SITES = ["paris", "tokyo", "oslo"]


def install(machine: Machine, package: Path) -> None:
    shell(f"scp '{package}' {machine.name}:quipu.deb; ssh {machine.name} dpkg --install quipu.deb")


def until_renewed(hosts: list[str]) -> None:
    for host in hosts:
        certificate = Path("cluster", host.split(".")[0], "site.crt")
        wait_for(f"the new certificate of {host}", lambda host=host, file=certificate: presents(host, file))


def renew(commands: str, hosts: list[str], load: Load) -> None:
    """Checks that the commands replace each certificate, and that no command of the load fails meanwhile."""
    load.check(hosts)
    old = {file.read_text() for file in Path("cluster").glob("*/site.crt")}
    load.errors.clear()
    shell(commands)
    assert not old & {file.read_text() for file in Path("cluster").glob("*/site.crt")}
    until_renewed(hosts)
    load.check(hosts)
    assert not load.errors, load.errors


def restore(backup: str, commands: str, last_stop: str, hosts: list[str], load: Load) -> None:
    """Backs up, deletes all keys, and restores. All sites are down after the line of `commands` with `last_stop`."""
    # The check also waits until the site of the backup has all increments so far.
    before = load.snapshot()
    load.check(hosts)
    call(hosts[0], "SET", "saved", "yes")
    for host in hosts:
        call(host, "QUIPU.READ-AFTER", call(hosts[0], "QUIPU.TOKEN"), "1000")
    shell(backup)
    after = load.snapshot()
    call(hosts[0], "FLUSHALL")
    call(hosts[0], "SET", "mistake", "yes")

    end = commands.index("\n", commands.index(last_stop))
    shell(commands[:end])
    load.roll_back(before, after)
    shell(commands[end:])
    until_healthy(hosts)
    load.check(hosts)
    assert [call(host, "MGET", "saved", "mistake") for host in hosts] == [["yes", None]] * len(hosts)


def check_one_lock(hosts: list[str], key: str) -> None:
    assert [connect(host).set(key, host, nx=True) for host in hosts] == [True] + [None] * (len(hosts) - 1)


def targets(hosts: list[str]) -> list[str]:
    return [f"{host}:9100" for host in hosts]


def start_without_systemd(name: str, package: Path) -> None:
    """Installs the package and a site's files on a new machine, and starts the server as the package's user."""
    machine = Machine(name)
    machine.create()
    machine.sh("rm -f /usr/local/bin/quipu /usr/local/bin/sudo; ln -s /usr/bin/env /usr/local/bin/sudo")
    install(machine, package)
    assert (
        machine.sh("systemd-analyze verify --man=no /usr/lib/systemd/system/quipu.service 2>&1 | grep quipu || true")
        == ""
    )

    shell(f"configure {name}")
    assert not any(file.stat().st_mode & stat.S_IRWXO for file in (machine.root / "etc/quipu").iterdir())
    machine.sh("install -d -o quipu -m 700 /var/lib/quipu")
    login = ["setpriv", "--reuid=quipu", "--regid=quipu", "--init-groups"]
    with machine.log.open("ab") as log:
        command = [*machine.enter, *login, "/usr/bin/quipu", "serve", "/etc/quipu/quipu.conf"]
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def package(options: Namespace) -> None:
    """The package's files and user, the clients, monitoring and renewals. `service.py` has all that needs systemd."""
    [create], [configure], [deploy] = (
        blocks("Create the files"),
        blocks("The production configuration"),
        blocks("systemd"),
    )
    [doctor, monitor], [client] = blocks("Check the cluster"), blocks("Connect a client")
    [renewal] = blocks("Renew certificates")

    # These certificates end soon, so that the alert has something to report.
    shell(create.strip() + " --days 20")
    shell(configure + deploy[: deploy.index("deploy()")])
    for name in SITES:
        start_without_systemd(name, options.package)
    prometheus = Prometheus(monitor)
    for name in SITES:
        wait_for("a spare voter", lambda name=name: call(name, "INFO").get("home_spare_voters"))

    exec(client, {})  # noqa: S102
    exec(example("server/locks.md", "python", "Sentinel"), {})  # noqa: S102
    ioredis = example("reference/homes.md", "js", "sentinels")
    run("node", "--input-type=module", "--eval", ioredis + "client.disconnect();")
    wait_for("the clients' likes", lambda: call("paris", "GET", "likes:42") == "3")
    assert call("oslo", "CONFIG GET", "maxmemory") == {"maxmemory": str(4 << 30)}
    check_one_lock(SITES, "cart:7:lock")
    assert [http_status("paris", path) for path in ["/health", "/ready", "/metrics"]] == [200, 200, 401]

    load = Load(SITES)
    prometheus.until_alert(".*Certificate.*", targets(SITES))
    assert "quipu init --renew" in shell(f"{doctor.strip()} || test $? = 1")
    renew(renewal, SITES, load)
    wait_for("the doctor", lambda: shell(doctor))
    prometheus.until_quiet(targets(SITES))

    # A client with the old certificate of the CA accepts the sites' new ones.
    shell("cp cluster/ca.crt old-ca.crt")
    renew(renewal.replace("--renew", "--renew-ca --renew"), SITES, load)
    assert Path("old-ca.crt").read_text() != Path("cluster/ca.crt").read_text()
    assert connect("tokyo", authority="old-ca.crt").ping()


def compose(_: Namespace) -> None:
    start, backup, restoration = blocks("Compose")
    shell(start)
    until_healthy(SITES)
    check_one_lock(SITES, "lock")
    assert presents("paris", Path("cluster/paris/site.crt"), "localhost")

    load = Load(SITES)
    renew("quipu init --renew", SITES, load)
    restore(backup, restoration, "compose down", SITES, load)


def shards(options: Namespace) -> None:
    [start], [_, monitor] = blocks("Shards"), blocks("Check the cluster")
    hosts = ["ann", "bob", "cyd"]
    # Each range keeps an unoptimized server busy.
    shell(start if options.long else start.replace("ranges=4", "ranges=2"))
    prometheus = Prometheus(monitor)
    until_healthy(hosts)

    # The keys are in the ranges of different processes.
    for count, host in enumerate(hosts, 1):
        for port, key in [(6379, "bar"), (6380, "foo")]:
            assert connect(host, port=port).incr(key) == count
    prometheus.until_quiet([f"{host}:{port}" for host in hosts for port in [9100, 9101]])


def kubernetes(_: Namespace) -> None:
    start, renewal, backup, verification, restoration = blocks("Kubernetes")
    hosts = [f"{pod}.quipu-sites.shop.svc" for pod in PODS]
    shell(start)
    until_healthy(hosts)
    check_one_lock(hosts, "lock")
    for pod in PODS:
        assert [http_status(pod, *containers.probe(name)) for name in ["livenessProbe", "readinessProbe"]] == [200, 200]
        assert presents(pod, Path("cluster", pod, "site.crt"), "quipu.shop.svc")

    [spec] = containers.pod_template()["containers"]
    requested = int(spec["resources"]["requests"]["memory"].removesuffix("Gi")) << 30
    assert 0 < int(call(hosts[0], "CONFIG GET", "maxmemory")["maxmemory"]) < requested

    load = Load(hosts)
    renew(renewal, hosts, load)
    restore(backup, verification + restoration, "--replicas=0", hosts, load)

    # The survivor of two failures stays in the service, and serves its merging keys.
    for pod in PODS[1:]:
        Machine(pod).destroy()
    wait_for("the loss of the home", lambda: http_status(PODS[0], "/ready?needs=home") == 503)
    assert http_status(PODS[0], *containers.probe("readinessProbe")) == 200
    assert connect(hosts[0]).incr("likes:survivor") == 1


ALL = {scenario.__name__: scenario for scenario in [package, compose, shards, kubernetes]}
