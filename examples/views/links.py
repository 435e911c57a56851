"""The connections between the sites, which can be cut."""

import socket
import time
from contextlib import suppress
from threading import Thread

CUT_SECONDS = 2


class Links:
    """Passes on what the sites send each other, except while the links are cut."""

    def __init__(self) -> None:
        self.cuts = 0
        self.heals_at = 0.0
        self.sockets: list[socket.socket] = []

    def is_cut(self) -> bool:
        return time.monotonic() < self.heals_at

    def lead_to(self, port: int) -> int:
        """Returns another port that leads to the port of a site."""
        entrance = socket.create_server(("127.0.0.1", 0))
        Thread(target=self._accept, args=(entrance, port), daemon=True).start()
        way: int = entrance.getsockname()[1]
        return way

    def cut(self, wanted: int) -> None:
        """Cuts the links for a moment, if that has not happened often enough."""
        if self.cuts >= wanted or self.is_cut():
            return
        self.cuts += 1
        self.heals_at = time.monotonic() + CUT_SECONDS
        for end in self.sockets:
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        self.sockets.clear()

    def _accept(self, entrance: socket.socket, port: int) -> None:
        while True:
            near, _ = entrance.accept()
            if self.is_cut():
                near.close()
                continue
            far = socket.create_connection(("127.0.0.1", port))
            self.sockets += [near, far]
            for ends in ((near, far), (far, near)):
                Thread(target=_pass_on, args=ends, daemon=True).start()


def _pass_on(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
