"""The log and the sites that count."""

import time
from contextlib import suppress

import redis

from links import Links
from programs import Programs, free_port

NAMES = ["Paris", "Tokyo", "Oslo"]


def start_log(programs: Programs, nats_server: str) -> str:
    """Starts the log, and returns its address."""
    port = free_port()
    command = [nats_server, "--addr", "127.0.0.1", "--port", str(port), "--jetstream"]
    programs.serve("nats-server", port, *command, "--store_dir", str(programs.folder / "log"))
    return f"nats://127.0.0.1:{port}"


def start_sites(programs: Programs, quipu: str, number: int, links: Links) -> dict[str, int]:
    """Starts linked sites, and returns their ports. The first one decides which events are counted."""
    ports = {name: free_port() for name in NAMES[:number]}
    ways = {name: f"127.0.0.1:{links.lead_to(port)}" for name, port in ports.items()}
    for name, port in ports.items():
        command = [quipu, "serve", "--site", name, "--port", str(port), "--data", str(programs.folder / name)]
        command += ["--announce", ways[name]]
        if name != NAMES[0]:
            command += ["--peer", ways[NAMES[0]]]
        programs.serve(name, port, *command)
        wait_for_content(redis.Redis(port=port))
    return ports


def wait_for_content(site: redis.Redis) -> None:
    """Waits until a site that joins has copied the content of the others."""
    is_ready = False
    while not is_ready:
        time.sleep(0.05)
        with suppress(redis.exceptions.BusyLoadingError):
            is_ready = site.exists("views:home") == 0
