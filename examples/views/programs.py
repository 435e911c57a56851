"""The programs of the example: found, started, and stopped by their process ids."""

import os
import random
import shutil
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import NoReturn, Self

ROOT = Path(__file__).parents[2]

START_SECONDS = 30

# The system may give a port of its own range to any socket, so these lie below it.
PORTS = range(30_000, 32_768)
PORT_LOCKS: list[socket.socket] = []


def find(program: str, advice: str, *folders: str) -> str:
    """Returns the path of a program, or ends this one with advice."""
    path = os.pathsep.join([os.environ.get("PATH", ""), *folders])
    found = shutil.which(program, path=path)
    if not found:
        sys.exit(f"{program} is missing. {advice}")
    return found


def free_port() -> int:
    """Reserves a port until this program ends. Its lock is a UDP socket with the same number."""
    for port in random.sample(PORTS, len(PORTS)):
        with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as lock:
            lock.bind(("127.0.0.1", port))
            socket.create_server(("127.0.0.1", port)).close()
            PORT_LOCKS.append(lock.dup())
            return port
    sys.exit("No port is free.")


def listens(port: int) -> bool:
    """Returns whether a program accepts connections at a port of this machine."""
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


class Programs:
    """The running programs. All of them are stopped at the end of a `with` block."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.running: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for program in self.running:
            program.kill()
        for program in self.running:
            program.wait()

    def start(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        """Starts a program. Its output goes into a file of the folder."""
        # Settings of other servers do not apply. Ctrl-C reaches only this program, which stops the others.
        environment = {key: value for key, value in os.environ.items() if not key.startswith("QUIPU_")}
        with self.output(name).open("ab") as output:
            program = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, start_new_session=True
            )
        self.running.append(program)
        return program

    def start_python(self, name: str, *arguments: str) -> subprocess.Popen[bytes]:
        """Starts a program of this folder."""
        return self.start(name, sys.executable, str(Path(__file__).with_name(f"{name}.py")), *arguments)

    def serve(self, name: str, port: int, *command: str) -> None:
        """Starts a server, and waits until it listens."""
        program = self.start(name, *command)
        end = time.monotonic() + START_SECONDS
        while not listens(port):
            if program.poll() is not None or time.monotonic() > end:
                self.fail(name)
            time.sleep(0.02)

    def has_ended(self, name: str, program: subprocess.Popen[bytes]) -> bool:
        """Returns whether a program has done its work. A failure ends this program, too."""
        if program.poll():
            self.fail(name)
        return program.poll() == 0

    def fail(self, name: str) -> NoReturn:
        """Ends this program because another one has failed."""
        sys.exit(f"{name} has failed:\n{self.output(name).read_text()}")

    def output(self, name: str) -> Path:
        return self.folder / f"{name}.txt"
