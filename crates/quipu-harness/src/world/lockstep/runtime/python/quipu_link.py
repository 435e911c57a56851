"""The host's side of the lock-step protocol (docs/internals/lock-step.md): commands, answers and the time."""

from __future__ import annotations

import os
import random

# The shim replaces these functions after this module has loaded.
from os import _exit, write
from typing import NoReturn

CHUNK_BYTES = 1 << 16
LINE_BYTES_MAX = 16 << 20
PARTIAL_BYTES_MAX = 1024


class Link:
    """The pipes to the simulator."""

    def __init__(self) -> None:
        self._commands = open(0, "rb", closefd=False)  # noqa: SIM115 (open until the process ends)
        self._unsent = bytearray()
        self._partial = {b"out": bytearray(), b"log": bytearray()}
        self._partial_has_grown = False
        self.random = random.Random(0)
        self.now = 0
        """The program's time in nanoseconds. Clock readings can move it ahead of the simulator's time."""
        self.input = bytearray()
        """The unread bytes of the program's stdin."""

    def start(self, command: bytes) -> None:
        """Takes the seed and the time from the command `start`, and changes to its directory."""
        _, seed, time, directory = command.split(b" ", 3)
        os.chdir(directory[:-1])
        self.random.seed(int(seed))
        self.now = int(time)

    def write(self, stream: bytes, data: bytes) -> None:
        """Writes to the program's stdout (`out`) or stderr (`log`)."""
        partial = self._partial[stream]
        if len(partial) + len(data) > LINE_BYTES_MAX:
            self.escape(f"it wrote more than {LINE_BYTES_MAX >> 20} MiB in one line or one call")
        *lines, rest = data.split(b"\n")
        for line in lines:
            self._unsent += b"%s %s%s\n" % (stream, partial, line)
            partial.clear()
        partial += rest
        if stream == b"out":
            self._partial_has_grown = bool(partial)
        if len(self._unsent) >= CHUNK_BYTES:
            self._flush()

    def read(self, size: int) -> bytes:
        """Takes at most `size` bytes of stdin without waiting."""
        data = bytes(self.input[:size])
        del self.input[:size]
        return data

    def wait(self, deadline: int | None) -> None:
        """Ends the answer, and blocks until the next step. It may come early and bring no input."""
        if self._partial_has_grown:
            self._unsent += b"partial %s\n" % self._partial[b"out"][:PARTIAL_BYTES_MAX]
            self._partial_has_grown = False
        self._unsent += b"wait\n" if deadline is None or deadline >= 1 << 63 else b"wait %d\n" % deadline
        self._flush()
        _, time, *message = self.receive().split(b" ", 2)
        self.now = max(self.now, int(time))
        if message:
            self.input += message[0]

    def escape(self, cause: str) -> NoReturn:
        """Ends a program that cannot be simulated."""
        self.finish(b"escape %s\n" % cause.replace("\n", " ").encode(errors="replace"))
        _exit(1)

    def finish(self, last_line: bytes = b"") -> None:
        """Sends the remaining output of a program that has ended."""
        if self._partial[b"log"]:
            self.write(b"log", b"\n")
        self._unsent += last_line
        self._flush()

    def receive(self) -> bytes:
        """Returns the next command. Ends the process at `stop`, and if the simulator has closed the pipe."""
        command = self._commands.readline()
        if command in (b"", b"stop\n"):
            _exit(0)
        return command

    def _flush(self) -> None:
        while self._unsent:
            del self._unsent[: write(1, self._unsent)]
