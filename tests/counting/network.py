"""Ports, and relays that delay or cut the traffic between sites."""

import queue
import random
import socket
import time
from contextlib import ExitStack, suppress
from threading import Lock, Thread

HOST = "127.0.0.1"

# The delay in each direction, in seconds.
DELAY = 0.02

# The system may give a port of its own range to any socket, so these lie below it.
PORTS = range(30_000, 32_766)
PORT_LOCKS = ExitStack()


def free_ports(count: int) -> list[int]:
    """Reserves consecutive ports until this program ends. As in the test kit, a UDP socket is the lock of each."""
    for first in random.sample(PORTS, len(PORTS)):
        ports = list(range(first, first + count))
        with suppress(OSError), ExitStack() as locks:
            for port in ports:
                locks.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind((HOST, port))
                socket.create_server((HOST, port)).close()
            PORT_LOCKS.push(locks.pop_all())
            return ports
    raise OSError("no port is free")


class Relay:
    """A port that leads to another one. A cut loses the bytes that are on their way."""

    def __init__(self, target: int) -> None:
        self.target = target
        self.listener = socket.create_server((HOST, 0))
        self.address = f"{HOST}:{self.listener.getsockname()[1]}"
        self.lock = Lock()
        self.is_cut = False
        self.ends: list[socket.socket] = []
        Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        with self.lock:
            self.is_cut = True
            _shut(*self.ends)
            self.ends.clear()

    def heal(self) -> None:
        self.is_cut = False

    def _accept(self) -> None:
        while True:
            with suppress(OSError), ExitStack() as unused:
                near = unused.enter_context(self.listener.accept()[0])
                with self.lock:
                    if not self.is_cut:
                        self._connect(near, socket.create_connection((HOST, self.target)))
                        unused.pop_all()

    def _connect(self, near: socket.socket, far: socket.socket) -> None:
        self.ends += [near, far]
        for source, sink in ((near, far), (far, near)):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            transit: queue.Queue[tuple[float, bytes]] = queue.Queue()
            Thread(target=_receive, args=(source, transit), daemon=True).start()
            Thread(target=_deliver, args=(transit, sink), daemon=True).start()


def _receive(source: socket.socket, transit: queue.Queue[tuple[float, bytes]]) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            transit.put((time.monotonic() + DELAY, data))
    transit.put((0, b""))


def _deliver(transit: queue.Queue[tuple[float, bytes]], sink: socket.socket) -> None:
    with suppress(OSError):
        for due, data in iter(transit.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            sink.sendall(data)
    _shut(sink)


def _shut(*ends: socket.socket) -> None:
    for end in ends:
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)
