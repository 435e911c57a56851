"""The consumers of a cluster: an application that verifies certificates strictly, and Prometheus."""

import json
import re
import signal
import socket
import ssl
import subprocess
import threading
import time
from contextlib import closing
from dataclasses import dataclass, replace
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import quote
from urllib.request import urlopen

from redis import Redis, RedisError
from redis.backoff import NoBackoff
from redis.retry import Retry

from machines import STATE, run, wait_for


def strict_context(*_: Any, **__: Any) -> ssl.SSLContext:
    """Returns the default settings of Python 3.13, without the system's authorities."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


# redis-py starts from this function.
ssl.create_default_context = strict_context


def connect(host: str, user: str = "app", authority: str = "cluster/ca.crt", port: int = 6379) -> Redis:
    return Redis(
        host,
        port,
        username=user,
        password=Path(f"cluster/{user}.password").read_text(),
        ssl=True,
        ssl_ca_certs=authority,
        ssl_check_hostname=True,
        decode_responses=True,
        socket_timeout=20,
        socket_connect_timeout=2,
        retry=Retry(NoBackoff(), 0),
    )


def call(host: str, *command: str) -> Any:
    """Sends a command as `admin`, and repeats it until it succeeds."""
    with connect(host, "admin") as client:
        return wait_for(f"{command} at {host}", lambda: [client.execute_command(*command)], (RedisError,))[0]


def presents(host: str, certificate: Path, name: str | None = None) -> bool:
    context = strict_context()
    context.load_verify_locations("cluster/ca.crt")
    with context.wrap_socket(socket.create_connection((host, 6379), 5), server_hostname=name or host) as connection:
        return connection.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(certificate.read_text())


def http_status(host: str, path: str, port: int = 9100) -> int:
    with closing(HTTPConnection(host, port, timeout=5)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def until_healthy(hosts: list[str]) -> None:
    """Waits until each site can lose a voter, and `quipu doctor` has no warning."""
    for host in hosts:
        wait_for(
            f"a spare voter at {host}", lambda host=host: re.search("spare_voters': [1-9]", str(call(host, "INFO")))
        )
    password = Path("cluster/doctor.password").read_text()
    flags = ["--server", f"rediss://{hosts[0]}:6379", "--cacert", "cluster/ca.crt", "--user", "doctor"]
    wait_for("the doctor", lambda: run("env", f"QUIPU_REQUIREPASS={password}", "quipu", "doctor", *flags))


@dataclass
class Count:
    """The increments that were acknowledged, and those that may have taken effect."""

    least: int = 0
    most: int = 0


class Load:
    """Increments a strong key at each site in turn, and one that may merge at the first site, whose disk must not be lost."""

    def __init__(self, hosts: list[str]) -> None:
        self.hosts = hosts
        self.counts = {"orders": Count(), "likes:all": Count()}
        self.errors: list[str] = []
        # Holding this lock pauses the load between two commands.
        self.lock = threading.Lock()
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        clients = [connect(host) for host in self.hosts]
        while True:
            for client in clients:
                with self.lock:
                    self._increment(client, "orders")
                    self._increment(clients[0], "likes:all")
                time.sleep(0.02)

    def _increment(self, client: Redis, key: str) -> None:
        try:
            # A failure to connect leaves no doubt about the increment.
            client.ping()
            self.counts[key].most += 1
            client.incr(key)
            self.counts[key].least += 1
        except RedisError as error:
            self.errors.append(repr(error))

    def snapshot(self) -> dict[str, Count]:
        with self.lock:
            return {key: replace(count) for key, count in self.counts.items()}

    def roll_back(self, before: dict[str, Count], after: dict[str, Count]) -> None:
        """Expects the values of a backup that was made between two snapshots. All sites must be down."""
        with self.lock:
            self.counts = {key: Count(before[key].least, after[key].most) for key in before}

    def check(self, hosts: list[str]) -> None:
        """Waits for further increments, and checks that all sites agree on values that the replies allow."""
        start = self.snapshot()
        wait_for("the load", lambda: all(now.least >= start[key].least + 20 for key, now in self.snapshot().items()))

        def agree(key: str, count: Count) -> bool:
            values = {int(call(host, "GET", key) or 0) for host in hosts}
            assert len(values) == 1 and count.least <= min(values) <= count.most, f"{values}, but {count}"
            # Later checks start from the exact value.
            count.least = count.most = min(values)
            return True

        with self.lock:
            for key, count in self.counts.items():
                wait_for(f"the value of {key}", lambda key=key, count=count: agree(key, count))


class Prometheus:
    def __init__(self, command: str) -> None:
        with (STATE / "logs/prometheus").open("ab") as log:
            self.process = subprocess.Popen(command.split(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def reload(self) -> None:
        self.process.send_signal(signal.SIGHUP)

    def get(self, path: str) -> Any:
        with urlopen(f"http://127.0.0.1:9090/api/v1/{path}", timeout=20) as response:
            return json.load(response)["data"]

    def instances(self, query: str) -> list[str]:
        return sorted(series["metric"].get("instance") for series in self.get(f"query?query={quote(query)}")["result"])

    def until_alert(self, name: str, instances: list[str], state: str = "pending|firing") -> None:
        query = f'ALERTS{{alertname=~"{name}", alertstate=~"{state}"}}'
        wait_for(f"the alert {name}", lambda: sorted(set(self.instances(query))) == sorted(instances))

    def until_quiet(self, targets: list[str]) -> None:
        """Waits until all targets are ready, and all rules have been evaluated without an alert."""

        def is_quiet() -> bool:
            assert self.instances("quipu_ready == 1 and up == 1") == sorted(targets), self.get("targets")
            rules = [rule for group in self.get("rules")["groups"] for rule in group["rules"]]
            assert len(rules) > 20
            active = [rule["name"] for rule in rules if rule["health"] != "ok" or self.instances(rule["query"])]
            assert not active, active
            return True

        wait_for("Prometheus without alerts", is_quiet)
