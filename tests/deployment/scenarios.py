"""What an operator does with the commands of the manual, and what must be true after each step."""

import stat
from argparse import Namespace
from pathlib import Path

import containers
from clients import Load, Prometheus, call, connect, http_status, presents, until_healthy
from machines import PODS, Machine, wait_for
from manual import LOGIN, blocks, shell

SITES = ["paris", "tokyo", "oslo"]


def create_debian(name: str) -> Machine:
    """Creates a machine whose `systemctl` and `sudo` are stand-ins."""
    machine = Machine(name)
    machine.create()
    machine.mount(Path(__file__).with_name("systemctl.py"), "/usr/bin/systemctl", is_read_only=True)
    machine.log.touch()
    machine.mount(machine.log, "/var/log/quipu.log")
    machine.sh(f"""
        mkdir -p /run/systemd/system {LOGIN}
        rm -f /usr/local/bin/quipu /usr/local/bin/sudo
        ln -s /usr/bin/env /usr/local/bin/sudo""")
    return machine


def install(machine: Machine, package: Path) -> None:
    shell(f"scp '{package}' {machine.name}:quipu.deb; ssh {machine.name} dpkg --install quipu.deb")


def status(machine: Machine) -> str:
    return machine.sh("systemctl status quipu").strip()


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


def package(options: Namespace) -> None:
    """From three empty machines to a monitored cluster, and through its maintenance under load."""
    [create], [configure], [deploy] = (
        blocks("Create the files"),
        blocks("The production configuration"),
        blocks("systemd"),
    )
    [doctor, monitor], [client] = blocks("Check the cluster"), blocks("Connect a client")
    [renewal], [replacement] = blocks("Renew certificates"), blocks("Replace a machine")
    [addition], [backup, restoration] = blocks("Add a machine"), blocks("Back up and restore")
    Path(options.package.name).symlink_to(options.package)
    paris, _, oslo = map(create_debian, SITES)

    # An installation creates no cluster, even if the operator starts the service too early.
    install(paris, options.package)
    assert status(paris) == "inactive disabled"
    assert (
        paris.sh("systemd-analyze verify --man=no /usr/lib/systemd/system/quipu.service 2>&1 | grep quipu || true")
        == ""
    )
    paris.sh("systemctl start quipu; test ! -e /var/lib/quipu")
    assert status(paris) == "inactive disabled"

    # These certificates end soon, so that the alert has something to report.
    shell(create.strip() + " --days 20")
    shell(configure + deploy)
    prometheus = Prometheus(monitor)
    for machine in map(Machine, SITES):
        assert status(machine) == "active enabled"
        [server] = machine.processes()
        assert Path(f"/proc/{server}").stat().st_uid != 0
        assert not any(file.stat().st_mode & stat.S_IRWXO for file in (machine.root / "etc/quipu").iterdir())
        wait_for("a spare voter", lambda name=machine.name: call(name, "INFO").get("home_spare_voters"))

    exec(client, {})  # noqa: S102
    assert call("paris", "GET", "likes:42") == "1"
    assert call("oslo", "CONFIG GET", "maxmemory") == {"maxmemory": str(4 << 30)}
    check_one_lock(SITES, "lock")
    for batch in range(options.keys // 1000):
        call("paris", "MSET", *(word for key in range(1000) for word in [f"views:{batch}:{key}", "1"]))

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

    for machine in [oslo, Machine("tokyo"), oslo] if options.long else [oslo]:
        machine.destroy()
        prometheus.until_alert("QuipuDown", targets([machine.name]), "firing" if options.long else "pending")
        load.check([site for site in SITES if site != machine.name])
        create_debian(machine.name)
        shell(replacement.replace("oslo", machine.name))
        until_healthy(SITES)
        load.check(SITES)

    restore(backup, restoration, "systemctl stop", SITES, load)

    create_debian("lima")
    shell(addition)
    sites = [*SITES, "lima"]
    prometheus.reload()
    until_healthy(sites)
    load.check(sites)
    check_one_lock(sites, "another-lock")
    assert call("lima", "CONFIG GET", "maxmemory") == {"maxmemory": str(4 << 30)}
    assert call("lima", "DBSIZE") == options.keys + 6
    wait_for("the new target", lambda: prometheus.instances("quipu_ready == 1") == sorted(targets(sites)))

    # An upgrade restarts the service, which keeps its data.
    before = paris.processes()
    install(paris, options.package)
    assert status(paris) == "active enabled" and paris.processes() != before
    until_healthy(sites)
    load.check(sites)


def upgrade(options: Namespace) -> None:
    """The package replaces that of 0.1.6, whose service had started by itself and has `/etc/quipu.env`."""

    def ask(machine: Machine, port: int, command: str) -> str:
        script = f"exec 3<>/dev/tcp/127.0.0.1/{port}; echo {command} >&3; head -1 <&3"
        return wait_for(command, lambda: machine.sh(script)).strip()

    untouched, edited, stopped = machines = [create_debian(name) for name in SITES]
    ports = [6379, 7001, 6379]
    for machine in machines:
        install(machine, options.released_package)
        assert status(machine) == "active enabled"
        assert ask(machine, 6379, "INCR count") == ":1"

    # This service has never read the file in `/etc/quipu`, and could not.
    edited.sh("""
        echo QUIPU_PORT=7001 >> /etc/quipu.env
        install -d -m 700 /etc/quipu; echo 'requirepass sesame' > /etc/quipu/quipu.conf
        systemctl restart quipu""")
    stopped.sh("systemctl disable --now quipu")
    before = untouched.processes()
    for machine in machines:
        install(machine, options.package)
    assert [status(machine) for machine in machines] == ["active enabled", "active enabled", "inactive disabled"]
    assert untouched.processes() != before

    # Its data alone lets a service start.
    stopped.sh("rm /etc/quipu.env; systemctl start quipu")
    for machine, port in zip(machines, ports, strict=True):
        assert ask(machine, port, "INCR count") == ":2"

    untouched.sh("dpkg --purge quipu; test ! -e /usr/bin/quipu; test ! -e /etc/quipu.env; test -e /var/lib/quipu/site")
    assert status(untouched) == "inactive disabled"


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

    # The survivor of two failures stays in the service, and serves its local keys.
    for pod in PODS[1:]:
        Machine(pod).destroy()
    wait_for("the loss of the home", lambda: http_status(PODS[0], "/ready?needs=home") == 503)
    assert http_status(PODS[0], *containers.probe("readinessProbe")) == 200
    assert connect(hosts[0]).incr("likes:survivor") == 1


ALL = {scenario.__name__: scenario for scenario in [package, upgrade, compose, shards, kubernetes]}
