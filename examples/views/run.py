#!/usr/bin/env python3
"""Counts the views of pages exactly once, while the programs that count are killed at random.

Starts a log (NATS JetStream), a producer of view events, Quipu, four consumers, and a page with the live
figures. All of them run on this machine, on free ports and in a temporary folder, and are stopped at the end.
"""

import argparse
import signal
import sys
import tempfile
import time
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

from programs import ROOT, Programs, find

if missing := [package for package, module in {"nats-py": "nats", "redis": "redis"}.items() if not find_spec(module)]:
    sys.exit(f"Python packages are missing. Install them: pip install {' '.join(missing)}")

from redis import Redis

from consumers import Consumers
from figures import Figures, read
from links import Links
from page import Server
from servers import start_log, start_sites

PARTS = 4
"""The log has four parts, and a consumer for each."""

PATIENCE_SECONDS = 10
"""Time in which all sites must have received everything."""

EXIT_CODES = """Exit code 0: at every site, the views are exact, and the visitors as exact as a HyperLogLog can be.
On a terminal, the page stays until you press Enter."""


def main() -> int:
    options = parse()
    nats_server = find("nats-server", "Install it: apt install nats-server, or brew install nats-server", "/usr/sbin")
    built = [str(ROOT / "target" / kind) for kind in ("release", "debug")]
    quipu = find(options.quipu, "Build it in this repository: cargo build --release", *built)
    # Whoever ends this program ends the others, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    page = Server()
    print(f"The page with the live figures: {page.address()}", flush=True)
    try:
        with tempfile.TemporaryDirectory(prefix="quipu-views-") as folder, Programs(Path(folder)) as programs:
            log = start_log(programs, nats_server)
            links = Links()
            sites = start_sites(programs, quipu, options.sites, links)
            is_exact = count(options, programs, log, sites, links, page)
    except KeyboardInterrupt:
        return 130
    if sys.stdin.isatty():
        with suppress(EOFError, KeyboardInterrupt):
            input("Everything else is stopped. Press Enter to close the page. ")
    return 0 if is_exact else 1


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=EXIT_CODES, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--events", type=int, default=300_000, help="number of views [default: 300000]")
    parser.add_argument("--kills", type=int, default=30, help="how often a consumer is killed [default: 30]")
    parser.add_argument("--sites", type=int, default=1, choices=[1, 2, 3], help="number of Quipu's sites [default: 1]")
    parser.add_argument(
        "--cuts", type=int, default=0, help="how often the links between the sites are cut [default: 0]"
    )
    parser.add_argument(
        "--careless", action="store_true", help="count as many programs do: a kill makes them count twice"
    )
    parser.add_argument(
        "--quipu", metavar="PATH", default="quipu", help="the program [default: quipu, also if built here]"
    )
    options = parser.parse_args()
    if options.events < 1 or options.kills < 0 or options.cuts < 0:
        parser.error("--events must be at least 1, --kills and --cuts at least 0")
    if options.cuts and options.sites == 1:
        parser.error("--cuts needs --sites 2 or 3")
    return options


def count(
    options: argparse.Namespace, programs: Programs, log: str, ports: dict[str, int], links: Links, page: Server
) -> bool:
    """Counts all events while consumers are killed. Returns whether all sites show exact numbers."""
    exact = programs.folder / "exact.json"
    producer = programs.start_python("producer", log, str(options.events), str(PARTS), str(exact))
    consumers = Consumers(programs, "careless" if options.careless else "consumer", log, ports, PARTS)
    sites = {name: Redis(port=port) for name, port in ports.items()}
    is_counted, next_line = False, time.monotonic()
    while not is_counted or consumers.kills() < options.kills:
        time.sleep(0.1)
        consumers.check()
        # In this order: the numbers are final if the producer has ended before they are read.
        has_ended = programs.has_ended("producer", producer)
        if not exact.exists():
            continue
        now = read(next(iter(sites.values())), exact)
        is_counted = has_ended and now.positions == now.ends
        consumers.kill(min(options.kills, options.kills * now.counted() // options.events), now.positions)
        links.cut(options.cuts * now.counted() // options.events)
        page.show(options.events, now, consumers.all)
        if time.monotonic() >= next_line:
            print(f"{now.counted():>10,} of {options.events:,} views counted, {consumers.kills()} kills", flush=True)
            next_line = time.monotonic() + 2
    results = {name: settled(site, exact) for name, site in sites.items()}
    for name, figures in results.items():
        print(f"\n{name}\n{figures.table()}")
    is_exact = all(figures.is_exact() for figures in results.values())
    page.end(is_exact=is_exact)
    kills = f"although consumers were killed {consumers.kills()} times"
    if links.cuts:
        kills += f", and the links between the sites were cut {links.cuts} times"
    print(f"\nEvery view is counted exactly once, {kills}." if is_exact else "\nWRONG: the numbers differ.", flush=True)
    return is_exact


def settled(site: Redis, exact: Path) -> Figures:
    """Returns the figures of a site once it has received everything."""
    end = time.monotonic() + PATIENCE_SECONDS
    while (figures := read(site, exact)).positions != figures.ends and time.monotonic() < end:
        time.sleep(0.1)
    return figures


if __name__ == "__main__":
    sys.exit(main())
