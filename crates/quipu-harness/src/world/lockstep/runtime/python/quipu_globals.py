"""Replaces Python's clocks and sources of randomness, and reports calls that would leave the simulation."""

from __future__ import annotations

import _posixsubprocess
import datetime
import importlib.machinery
import itertools
import os
import random
import select
import signal
import sys
import threading
import time
from collections.abc import Callable
from types import ModuleType
from typing import Any

from quipu_link import Link
from quipu_scheduler import MICROSECOND, MILLISECOND, Scheduler
from quipu_threads import MEMORY_BYTES_MAX

EPOCH = 1_700_000_000 * 10**9
"""The wall clock at time zero, in nanoseconds since 1970."""
UPTIME = 10**9
"""The monotonic clock at time zero, in nanoseconds."""

AUDITED_ESCAPES = {
    **dict.fromkeys(["socket.bind", "socket.connect", "socket.sendto"], "opened a socket"),
    **dict.fromkeys(["socket.getaddrinfo", "socket.gethostbyname"], "looked up a host name"),
    **dict.fromkeys(
        ["os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.system", "subprocess.Popen"],
        "started a child process",
    ),
}
NATIVE_EVENT_LOOPS = ("eventlet", "gevent", "trio", "uvloop")

import_patches: dict[str, Callable[[Any], None]] = {}
"""Patches for modules that take too long to import for every program."""


class Identity:
    """The values that differ between nodes. In the fork server, they are placeholders."""

    def __init__(self) -> None:
        self.epoch = EPOCH
        self.entropy = random.Random(0)
        self.pid = 0
        self.address = 0

    def draw(self, link: Link) -> None:
        """Derives the values from the seed of a node."""
        self.epoch = EPOCH + link.random.randrange(MILLISECOND)
        self.entropy.seed(link.random.getrandbits(64))
        # Programs use the process id as a source of unique ids. This one is above the range of every kernel.
        self.pid = self.entropy.randrange(5_000_000, 10_000_000)
        self.address = self.entropy.getrandbits(48)
        random.seed()


identity = Identity()


class Clock:
    """The virtual clocks. Like built-ins, its bound methods stay as they are when a class stores them."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._spend = scheduler.spend
        self._link = scheduler.link

    def monotonic_ns(self) -> int:
        self._spend(MICROSECOND)
        self._link.now += MICROSECOND
        return UPTIME + self._link.now

    def monotonic(self) -> float:
        return self.monotonic_ns() / 1e9

    def time_ns(self) -> int:
        return self.monotonic_ns() - UPTIME + identity.epoch

    def time(self) -> float:
        return self.time_ns() / 1e9

    def clock_gettime_ns(self, clock: int) -> int:
        return self.time_ns() if clock == time.CLOCK_REALTIME else self.monotonic_ns()

    def clock_gettime(self, clock: int) -> float:
        return self.clock_gettime_ns(clock) / 1e9


def replace_clocks(scheduler: Scheduler) -> None:
    def sleep(seconds: float) -> None:
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        scheduler.preempt()
        scheduler.sleep(seconds)

    clock = Clock(scheduler)
    for name in ("time", "time_ns", "clock_gettime", "clock_gettime_ns"):
        setattr(time, name, getattr(clock, name))
    for name in ("monotonic", "perf_counter", "process_time", "thread_time"):
        vars(time).update({name: clock.monotonic, f"{name}_ns": clock.monotonic_ns})
    vars(time).update(sleep=Builtin(sleep))
    vars(signal).update(pause=lambda: scheduler.sleep(None))
    # These modules have already imported the real clock.
    vars(threading).update(_time=time.monotonic)
    vars(sys.modules["queue"]).update(time=time.monotonic)
    replace_calendar()


class Builtin:
    """Wraps a function so that, like a built-in, it does not become a method when a class stores it."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function

    def __call__(self, *args: Any) -> Any:
        return self._function(*args)


def replace_calendar() -> None:
    """Replaces the functions that read the real clock when they are called without a time."""
    real: Any = vars(time).copy()
    real_datetime = datetime.datetime

    def defaulting(name: str) -> Builtin:
        return Builtin(lambda seconds=None: real[name](time.time() if seconds is None else seconds))

    vars(time).update({name: defaulting(name) for name in ("ctime", "gmtime", "localtime")})
    vars(time).update(
        asctime=Builtin(lambda moment=None: real["asctime"](moment or time.localtime())),
        strftime=Builtin(lambda text, moment=None: real["strftime"](text, moment or time.localtime())),
    )

    class AcceptsOriginal(type):
        def __instancecheck__(cls, instance: object) -> bool:
            return type.__instancecheck__(real_datetime if cls is DateTime else cls, instance)

    class DateTime(datetime.datetime, metaclass=AcceptsOriginal):
        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> Any:
            return cls.fromtimestamp(time.time(), tz)

        @classmethod
        def utcnow(cls) -> Any:
            return cls.now(datetime.timezone.utc).replace(tzinfo=None)  # noqa: UP017 (Python 3.9)

    # Pickling finds a class by its name.
    DateTime.__module__ = DateTime.__name__ = DateTime.__qualname__ = "datetime"
    vars(datetime).update(datetime=DateTime)


def replace_randomness() -> None:
    entropy = identity.entropy
    generator: Any = random.Random
    real_seed, real_kill, real_pid = generator.seed, os.kill, os.getpid()

    def seed(self: random.Random, a: Any = None, version: int = 2) -> None:
        real_seed(self, entropy.getrandbits(64) if a is None else a, version)

    generator.seed = seed
    vars(random).update(seed=vars(random)["_inst"].seed, _urandom=entropy.randbytes)
    vars(os).update(
        urandom=entropy.randbytes,
        getrandom=lambda size, flags=0: entropy.randbytes(size),
        getpid=lambda: identity.pid,
        kill=lambda target, number: real_kill(real_pid if target == identity.pid else target, number),
    )
    import_patches["uuid"] = lambda uuid: vars(uuid).update(_generate_time_safe=None, getnode=lambda: identity.address)
    if hasattr(os, "sched_getaffinity"):
        # The simulator pins some runs to one core, which must not show.
        vars(os).update(sched_getaffinity=lambda _: set(range(os.cpu_count() or 1)))


def replace_address_hashes() -> None:
    """Gives threads, futures and tasks a hash that does not depend on their address.

    Functions such as `asyncio.wait` keep them in sets, whose order would differ between two runs of a seed.
    """
    numbers = itertools.count()

    def numbered(self: Any) -> int:
        if not hasattr(self, "_quipu_hash"):
            self._quipu_hash = next(numbers)
        return int(self._quipu_hash)

    def patch_asyncio(asyncio: Any) -> None:
        future = type("Future", (asyncio.Future,), {"__hash__": numbered})
        asyncio.tasks.Task = type("Task", (asyncio.Task,), {"__hash__": numbered})
        asyncio.tasks._GatheringFuture.__hash__ = numbered
        asyncio.BaseEventLoop.create_future = lambda loop: future(loop=loop)

    import_patches["asyncio"] = patch_asyncio
    import_patches["concurrent.futures"] = lambda futures: setattr(futures.Future, "__hash__", numbered)
    import_patches["threading"] = lambda module: setattr(module.Thread, "__hash__", numbered)


class PatchingFinder:
    """An import hook that applies `import_patches`."""

    @staticmethod
    def find_spec(name: str, path: Any, target: ModuleType | None = None) -> Any:
        spec: Any = importlib.machinery.PathFinder.find_spec(name, path) if name in import_patches else None
        if spec and spec.loader:
            execute = spec.loader.exec_module

            def execute_and_patch(module: ModuleType) -> None:
                execute(module)
                import_patches[name](module)

            spec.loader.exec_module = execute_and_patch
        return spec


def report_escapes(link: Link) -> None:
    def audit(event: str, args: tuple[Any, ...]) -> None:
        # The fork server has no identity.
        if event in AUDITED_ESCAPES and identity.pid:
            link.escape(f"it {AUDITED_ESCAPES[event]} ({event})")
        if event == "import" and args[0] in NATIVE_EVENT_LOOPS:
            link.escape(f"it imports {args[0]}, whose event loop waits on the real clock")

    def forbid(module: ModuleType, name: str, action: str) -> None:
        if hasattr(module, name):
            setattr(module, name, lambda *_, **__: link.escape(f"it {action} ({module.__name__}.{name})"))

    def report_memory_error(hook: Callable[..., object]) -> Callable[..., object]:
        def checked(*args: Any) -> None:
            if MemoryError in (args[0], getattr(args[0], "exc_type", None)):
                link.escape(f"it needs more than {MEMORY_BYTES_MAX >> 20} MiB of memory")
            hook(*args)

        return checked

    sys.addaudithook(audit)
    forbid(_posixsubprocess, "fork_exec", "started a child process")
    for name in ("alarm", "setitimer"):
        forbid(signal, name, "set a timer on the real clock")
    for name in ("epoll", "kqueue"):
        forbid(select, name, "waits on the real clock")
    sys.excepthook = report_memory_error(sys.excepthook)
    threading.excepthook = report_memory_error(threading.excepthook)


def install(scheduler: Scheduler) -> None:
    replace_clocks(scheduler)
    replace_randomness()
    replace_address_hashes()
    report_escapes(scheduler.link)
    for name, patch in import_patches.items():
        if name in sys.modules:
            patch(sys.modules[name])
    sys.meta_path.insert(0, PatchingFinder)
