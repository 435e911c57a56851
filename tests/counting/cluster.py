"""Three regions of real servers, in each of the tested setups."""

import os
import re
import signal
import socket
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import page
from network import HOST, Relay, free_ports
from waiting import PATIENCE, each, eventually

NAMES = ["paris", "tokyo", "oslo"]
REGIONS = range(len(NAMES))
RANGES, CORES = 4, 2


@dataclass(frozen=True)
class Setup:
    flags: str = ""
    # False for sites without the files of `quipu init`, whose home is fixed.
    is_production: bool = True
    is_sharded: bool = False

    @property
    def is_available(self) -> bool:
        """True if a site without links must keep counting."""
        return "--merge" in self.flags or "decisions" in self.flags


SETUPS = {
    "defaults": Setup(),
    "merging": Setup(f"--merge {page.MERGED}"),
    "shards": Setup(f"--merge {page.MERGED}", is_sharded=True),
    "weakest": Setup("--consistency decisions --failover no --fsync everysec", is_production=False),
}


class Cluster:
    def __init__(self, setup: Setup, quipu: Path, folder: Path) -> None:
        self.setup, self.quipu, self.folder = setup, quipu, folder
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.ports = [free_ports(CORES if setup.is_sharded else 1) for _ in REGIONS]
        [self.nats_port] = free_ports(1)
        self.relays = [Relay(self.nats_port if setup.is_sharded else ports[0]) for ports in self.ports]

        # The client must not retry by itself, so that each retry goes to another site.
        self.options: dict[str, Any] = {
            "decode_responses": True,
            "socket_timeout": PATIENCE,
            "retry": Retry(NoBackoff(), 0),
        }
        if setup.is_production:
            install_production(quipu, folder)
            self.options |= {
                "username": "app",
                "password": (folder / "app.password").read_text(),
                "ssl": True,
                "ssl_ca_certs": str(folder / "ca.crt"),
            }
        self.servers = [[Redis(HOST, port, **self.options) for port in ports] for ports in self.ports]

    def start(self) -> None:
        if self.setup.is_sharded:
            self._spawn("nats", ["nats-server", "-a", HOST, "-p", str(self.nats_port), "-js", "-sd", "nats"])
            eventually(lambda: socket.create_connection((HOST, self.nats_port)).close())
        self.launch(0)
        eventually(lambda: [server.ping() for server in self.servers[0]])
        for region in REGIONS[1:]:
            self.launch(region)
        self.wait_until_whole()

    def launch(self, region: int) -> None:
        name, port, relay = NAMES[region], self.ports[region][0], self.relays[region].address
        flags = f"{self.setup.flags} --site {name} --data {name}"
        if self.setup.is_production:
            flags += f" --config quipu.conf --tls-port {port}"
        else:
            flags += f" --port {port}"

        if self.setup.is_sharded:
            flags += f" --region {name} --ranges {RANGES} --cores {CORES} --shared-log nats://{relay}/counting"
        else:
            flags += f" --announce {relay}" + (f" --peer {self.relays[0].address}" if region else "")
        self._spawn(name, [str(self.quipu), "serve", *flags.split()])

    def home(self) -> int:
        """Returns the region of the home. With shards, it is that of one range."""

        def leader() -> int:
            name = self.servers[0][0].info("replication").get("home_leader")
            assert name in NAMES, "no leader"
            return NAMES.index(name)

        return eventually(leader) if self.setup.is_production else 0

    def partition(self) -> list[int]:
        """Divides the cluster, and returns one region of each side."""
        if self.setup.is_sharded:
            home = self.home()
            self.relays[home].cut()
            return [home, (home + 1) % len(REGIONS)]

        for relay in self.relays:
            relay.cut()
        return list(REGIONS)

    def heal(self) -> None:
        for relay in self.relays:
            relay.heal()
        self.wait_until_whole()

    def kill(self, name: str) -> None:
        """Kills a server with all its processes."""
        process = self.processes.pop(name)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def close(self) -> None:
        for name in list(self.processes):
            self.kill(name)

    def wait_until_whole(self) -> None:
        """Waits until all sites are linked, and each elected home can lose a voter."""

        def check(server: Redis) -> None:
            states = [state for _, _, state in server.execute_command("QUIPU.MEMBERS")]
            assert states.count("linked") == 2 * states.count("this site") > 0, states
            if self.setup.is_production:
                info = server.info("replication")
                spare = [line["spare_voters"] for name, line in info.items() if name.startswith("home_range")]
                assert (spare or [info.get("home_spare_voters")]) == [1] * states.count("this site"), info

        eventually(lambda: [check(server) for servers in self.servers for server in servers])
        self.sync()

    def sync(self) -> None:
        """Waits until every region has the writes of all regions."""

        def everywhere(*command: str) -> list[str]:
            return each(self.servers, lambda servers: eventually(lambda: servers[0].execute_command(*command)))

        for token in everywhere("QUIPU.TOKEN"):
            everywhere("QUIPU.READ-AFTER", token, "1000")

    def logs(self) -> str:
        return "\n".join(f"--- {path.name}\n{path.read_text()[-3000:]}" for path in self.folder.glob("*.log"))

    def _spawn(self, name: str, command: list[str]) -> None:
        # Settings of other servers do not apply.
        environment = {key: value for key, value in os.environ.items() if not key.startswith("QUIPU_")}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                command,
                cwd=self.folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )


def install_production(quipu: Path, folder: Path) -> None:
    """Writes the files of one site with `quipu init`. All sites share them, so flags give each its name and address."""
    subprocess.run([quipu, "init", "--dir", folder, f"site={HOST}"], check=True, capture_output=True)
    config = (folder / "site/quipu.conf").read_text()
    (folder / "quipu.conf").write_text(re.sub(r"(?m)^(announce|metrics|peer) .*$", "", config))

    # Otherwise the client loads all of the system's authorities for each connection.
    os.environ["SSL_CERT_FILE"] = str(folder / "ca.crt")
