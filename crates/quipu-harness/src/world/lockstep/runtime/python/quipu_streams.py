"""Replaces the standard streams, and the calls that wait for file descriptors.

`asyncio` needs nothing else: its event loop waits in a selector and reads the replaced clock.
"""

from __future__ import annotations

import atexit
import builtins
import errno
import io
import os
import select
import selectors
import sys
from collections.abc import Callable, Iterable
from select import select as real_select
from typing import Any, NoReturn

from quipu_scheduler import POLL_COST, Scheduler

STANDARD_PATHS = {"/dev/stdin": 0, "/dev/stdout": 1, "/dev/stderr": 2}

scheduler: Scheduler
nonblocking: set[int] = set()
"""The standard descriptors that the program has made non-blocking. The real ones stay blocking."""


class BinaryInput(io.BufferedIOBase):
    """Replaces `sys.stdin.buffer`. A `BufferedReader` would hold a real lock while it waits."""

    name = "<stdin>"

    def fileno(self) -> int:
        return 0

    def readable(self) -> bool:
        return True

    def read(self, size: int | None = -1) -> bytes:
        if size is None or size < 0:
            scheduler.link.escape("it reads stdin to its end, but stdin stays open")
        self._wait(lambda: len(scheduler.link.input) >= size)
        return scheduler.link.read(size)

    def read1(self, size: int = -1) -> bytes:
        self._wait(lambda: scheduler.link.input)
        return scheduler.link.read(sys.maxsize if size < 0 else size)

    def readline(self, size: int | None = -1) -> bytes:
        self._wait(lambda: scheduler.link.input)
        length = scheduler.link.input.find(b"\n") + 1
        return scheduler.link.read(length if size is None or size < 0 else min(size, length))

    def readlines(self, hint: int = -1) -> list[bytes]:
        return [self.readline() if hint > 0 else self.read()]

    def _wait(self, condition: Callable[[], object]) -> None:
        scheduler.wait_until(condition, 0 if 0 in nonblocking else None)


class TextInput(io.TextIOWrapper):
    """Replaces `sys.stdin`. It never reads ahead, so `select` sees every unread line."""

    def __init__(self) -> None:
        super().__init__(BinaryInput(), encoding="utf-8")

    def readline(self, size: int = -1) -> str:  # type: ignore[override]
        return BinaryInput().readline(size).decode()

    def readlines(self, hint: int = -1) -> list[str]:  # type: ignore[override]
        return [line.decode() for line in BinaryInput().readlines(hint)]


class RawOutput(io.RawIOBase):
    """The unbuffered layer of stdout or stderr."""

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self.name = "<stdout>" if fd == 1 else "<stderr>"

    def fileno(self) -> int:
        return self._fd

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return write(self._fd, data)


def open_standard(fd: int, mode: str = "r", buffering: int = -1, *_: object, **__: object) -> Any:
    """Opens a standard stream. Output is buffered as in real time, so a missing flush has the same effect."""
    if fd == 0:
        return BinaryInput() if "b" in mode else TextInput()
    binary: Any = RawOutput(fd) if buffering == 0 else io.BufferedWriter(RawOutput(fd))
    if "b" in mode:
        return binary
    errors = "backslashreplace" if fd == 2 else "strict"
    return io.TextIOWrapper(binary, "utf-8", errors, line_buffering=buffering == 1, write_through=buffering == 0)


def read(fd: int, size: int) -> bytes:
    data = scheduler.link.read(size) if scheduler.link.input else BinaryInput().read1(size)
    if size and not data:
        raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
    return data


def write(fd: int, data: Any) -> int:
    data = bytes(data)
    scheduler.link.write(b"out" if fd == 1 else b"log", data)
    return len(data)


def set_blocking(fd: int, blocking: bool) -> None:
    if blocking:
        nonblocking.discard(fd)
    else:
        nonblocking.add(fd)


class Redirected:
    """Calls `replacement` for a standard stream, and `original` for other files.

    This is not a closure, because a function would become a method when a class stores it.
    """

    def __init__(self, original: Callable[..., Any], replacement: Callable[..., Any]) -> None:
        self._original = original
        self._replacement = replacement

    def __call__(self, file: Any, *args: Any, **kwargs: Any) -> Any:
        fd = STANDARD_PATHS.get(file) if isinstance(file, str) else file
        return self._replacement(fd, *args, **kwargs) if fd in (0, 1, 2) else self._original(file, *args, **kwargs)


def descriptor(file: Any) -> int:
    return file if isinstance(file, int) else int(file.fileno())


def is_readable(file: Any) -> bool:
    fd = descriptor(file)
    if fd <= 2:
        return fd == 0 and bool(scheduler.link.input)
    # Other descriptors are local pipes, such as the one with which a thread wakes an event loop.
    return bool(real_select([fd], [], [], 0)[0])


def virtual_select(
    readers: Iterable[Any], writers: Iterable[Any], _errors: Iterable[Any], timeout: float | None = None
) -> tuple[list[Any], list[Any], list[Any]]:
    """Replaces `select.select`. Every descriptor is always writable."""
    readers, writable = list(readers), list(writers)
    if readers == [0] and not writable:
        return readers if scheduler.wait_until(scheduler.link.input.__len__, timeout) else [], [], []

    readable: list[Any] = []

    def is_ready() -> bool:
        readable[:] = filter(is_readable, readers)
        return bool(readable or writable)

    if writable:
        scheduler.spend(POLL_COST)
    scheduler.wait_until(is_ready, timeout)
    return readable, writable, []


class Poll:
    """Replaces `select.poll`."""

    def __init__(self) -> None:
        self._masks: dict[int, int] = {}

    def register(self, file: Any, mask: int = select.POLLIN | select.POLLOUT) -> None:
        self._masks[descriptor(file)] = mask

    modify = register

    def unregister(self, file: Any) -> None:
        del self._masks[descriptor(file)]

    def poll(self, milliseconds: float | None = None) -> list[tuple[int, int]]:
        readers = [fd for fd, mask in self._masks.items() if mask & select.POLLIN]
        writers = [fd for fd, mask in self._masks.items() if mask & select.POLLOUT and fd != 0]
        timeout = None if milliseconds is None or milliseconds < 0 else milliseconds / 1000
        readable, writable, _ = virtual_select(readers, writers, [], timeout)
        return [(fd, select.POLLIN) for fd in readable] + [(fd, select.POLLOUT) for fd in writable]


class Selector(selectors.SelectSelector):
    """Replaces all selectors."""

    _select = staticmethod(virtual_select)


def flush_at_exit() -> None:
    """Sends the last output. The fork server reports the exit status."""
    for stream in (sys.stdout, sys.stderr):
        if stream and not getattr(stream, "closed", False):
            stream.flush()
    scheduler.link.finish()


def install(the_scheduler: Scheduler) -> None:
    global scheduler
    scheduler = the_scheduler
    unbuffered = getattr(sys.stdout, "write_through", False)
    streams = {
        "stdin": open_standard(0),
        "stdout": open_standard(1, "w", 0 if unbuffered else -1),
        "stderr": open_standard(2, "w", 0),
    }
    for name, stream in streams.items():
        vars(sys).update({name: stream, f"__{name}__": stream})
    vars(builtins)["open"] = vars(io)["open"] = Redirected(open, open_standard)
    for replacement in (read, write, set_blocking):
        name = replacement.__name__
        setattr(os, name, Redirected(getattr(os, name), replacement))

    vars(select).update(select=virtual_select, poll=Poll)
    for name in ("Default", "Select", "Poll", "Epoll", "Kqueue"):
        setattr(selectors, f"{name}Selector", Selector)

    real_exit = os._exit

    def exit_now(status: int) -> NoReturn:
        scheduler.link.finish()
        real_exit(status)

    vars(os).update(_exit=exit_now)
    atexit.register(flush_at_exit)
