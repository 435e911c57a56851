#!/usr/bin/env python3
"""Measures what growing costs: the figures of bench/README.md.

Needs redis-py, nats-server and valkey-benchmark.
"""

import argparse
import re
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import redis

SCRIPT = "local sum = 0 for number = 1, 5000 do sum = sum + number end return sum"
PATIENCE_SECONDS = 30
SETS = 1000


@contextmanager
def running(*command: str | Path) -> Iterator[None]:
    """Runs a program until the end of a block."""
    words = [str(word) for word in command]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def free_port() -> int:
    """Returns a free port, after which the next one is free, too."""
    while True:
        with socket.create_server(("127.0.0.1", 0)) as first:
            port: int = first.getsockname()[1]
            with suppress(OSError, OverflowError), socket.create_server(("127.0.0.1", port + 1)):
                return port


def wait_until(is_done: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < end:
        with suppress(redis.exceptions.RedisError):
            if is_done():
                return
        time.sleep(0.02)
    raise SystemExit("a server does not answer")


class Growing:
    def __init__(self, quipu: str, benchmark: str, folder: Path) -> None:
        self.quipu = quipu
        self.benchmark = benchmark
        self.folder = folder

    def rate(self, port: int, *words: str) -> float:
        """Returns the number of commands a second."""
        command = [self.benchmark, "-q", "-p", str(port), *words]
        output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        return float(re.findall(r"([\d.]+) requests per second", output)[-1])

    @contextmanager
    def servers(self, name: str, *flags: list[str], has_log: bool = True) -> Iterator[list[int]]:
        """Starts a server for each list of flags, and returns their ports."""
        with ExitStack() as programs:
            ports = [free_port() for _ in flags]
            log = free_port()
            if has_log:
                store = self.folder / name / "log"
                nats = ["nats-server", "--addr", "127.0.0.1", "--port", str(log), "--jetstream", "--store_dir"]
                programs.enter_context(running(*nats, store))
                wait_until(lambda: is_open(log))
            for place, port in enumerate(ports):
                site = [self.quipu, "serve", "--site", f"site{place}", "--port", str(port), *flags[place]]
                way = ["--log", f"nats://127.0.0.1:{log}"] if has_log else ["--peer", f"127.0.0.1:{ports[0]}"]
                joins = has_log or place > 0
                programs.enter_context(
                    running(*site, *(way if joins else []), "--data", self.folder / name / str(place))
                )
                wait_until(redis.Redis(port=port).ping)
            yield ports

    def cores(self, cores: int) -> None:
        port = free_port()
        folder = self.folder / f"cores{cores}"
        command = [self.quipu, "serve", "--ranges", "2", "--cores", str(cores), "--port", str(port), "--data"]
        with running(*command, folder):
            for place in range(cores):
                wait_until(redis.Redis(port=port + place).ping)
            rate = self.rate(port, "--cluster", "-n", "20000", "-c", "20", "eval", SCRIPT, "1", "k{tag}")
        print(f"| scripts a second with `--cores {cores}` | {rate:.0f} |", flush=True)

    def increments(self, pipeline: int, count: int) -> None:
        with self.servers(f"pipeline{pipeline}", [], []) as ports:
            for port in ports:
                wait_until(partial(redis.Redis(port=port).type, "k"))
            load = ["-n", str(count), "-r", "100000", "-P", str(pipeline), "-c", "50", "incr", "k:__rand_int__"]
            rate = self.rate(ports[0], *load)
        messages = (self.folder / f"pipeline{pipeline}").glob("**/quipu-0/msgs/*.blk")
        size = sum(file.stat().st_size for file in messages) / count
        print(f"| `INCR` a second through a log, pipeline {pipeline} | {rate:.0f}, {size:.0f} bytes each |", flush=True)

    def delay(self, *, has_log: bool) -> None:
        with self.servers(f"delay{has_log}", [], [], has_log=has_log) as ports:
            one, other = (redis.Redis(port=port) for port in ports)
            wait_until(lambda: one.set("x", "begin") and other.get("x") == b"begin")
            times = []
            for number in range(SETS):
                begin = time.perf_counter()
                one.set("x", number)
                while other.get("x") != str(number).encode():
                    pass
                times.append(1000 * (time.perf_counter() - begin))
        way = "a log" if has_log else "links"
        print(f"| `SET` until another site shows it, through {way} | {statistics.median(times):.1f} ms |", flush=True)

    def move(self) -> None:
        holds = [["--ranges", "2", "--hold", held] for held in ("0-1", "0")]
        with self.servers("move", *holds) as ports:
            one = redis.Redis(port=ports[0])
            wait_until(lambda: b"cluster_known_nodes:2" in one.execute_command("CLUSTER", "INFO"))
            self.rate(ports[0], "-n", "3000000", "-r", "2000000", "-P", "32", "incr", "k:__rand_int__")
            before, begin = one.dbsize(), time.perf_counter()
            servers = ["--server", f"127.0.0.1:{ports[0]}", "--to", f"127.0.0.1:{ports[1]}"]
            subprocess.run([self.quipu, "move", "1", *servers], check=True, stdout=subprocess.DEVNULL)
            took = time.perf_counter() - begin
        print(f"| move of a range with {before // 2} counters | {took:.1f} s |", flush=True)


def is_open(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quipu", metavar="PATH", default="quipu", help="the program [default: quipu]")
    parser.add_argument("--benchmark", metavar="PATH", default="valkey-benchmark", help="[default: valkey-benchmark]")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quipu-growing-") as folder:
        growing = Growing(options.quipu, options.benchmark, Path(folder))
        print("| measurement | result |\n|---|---|")
        growing.cores(1)
        growing.cores(2)
        growing.increments(1, 200_000)
        growing.increments(16, 2_000_000)
        growing.delay(has_log=True)
        growing.delay(has_log=False)
        growing.move()


if __name__ == "__main__":
    main()
