"""Puts threads, locks and queues under the scheduler's control.

Conditions, events, semaphores, queues and executors are written in Python on top of locks, so they need no
replacement. The private names used here exist in all versions from 3.9 to 3.14.
"""

from __future__ import annotations

import _thread
import collections
import queue
import resource
import sys
import threading
import types
from collections.abc import Callable
from typing import Any

from quipu_scheduler import Scheduler, Wait

MEMORY_BYTES_MAX = 512 << 20
STACK_BYTES = 2 << 20
THREADS_MAX = 10_000

scheduler: Scheduler
internals: Any = threading
running: dict[threading.Thread, list[Wait]] = {}
"""The threads that have started and not ended, each with the threads that join it."""


class Lock:
    """Replaces `threading.Lock`. Acquiring it is a point of preemption."""

    def __init__(self) -> None:
        self._locked = False
        self._waiters: list[Wait] = []

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        scheduler.preempt()
        if self._locked:
            if not blocking:
                return False
            if not scheduler.wait_until(lambda: not self._locked, None if timeout < 0 else timeout, self._waiters):
                return False
        self._locked = True
        return True

    def release(self) -> None:
        if not self._locked:
            raise RuntimeError("release unlocked lock")
        self._locked = False
        scheduler.notify(self._waiters)

    def locked(self) -> bool:
        return self._locked

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()

    def _at_fork_reinit(self) -> None:
        """Unlocks. The standard library calls this in a new child of the fork server."""
        self._locked = False


class SimpleQueue:
    """Replaces `queue.SimpleQueue`. Like the original, `put` is safe in a finalizer."""

    __class_getitem__: Any = classmethod(types.GenericAlias)

    def __init__(self) -> None:
        self._items: collections.deque[object] = collections.deque()
        self._waiters: list[Wait] = []

    def put(self, item: object, block: bool = True, timeout: float | None = None) -> None:
        self._items.append(item)
        scheduler.notify(self._waiters)

    def get(self, block: bool = True, timeout: float | None = None) -> object:
        if not scheduler.wait_until(self.qsize, timeout if block else 0, self._waiters):
            raise queue.Empty
        return self._items.popleft()

    def get_nowait(self) -> object:
        return self.get(block=False)

    put_nowait = put

    def qsize(self) -> int:
        return len(self._items)

    def empty(self) -> bool:
        scheduler.preempt()
        return not self._items


def start(thread: Any) -> None:
    """Replaces `Thread.start`."""
    if thread.ident is not None:
        raise RuntimeError("threads can only be started once")
    if len(running) >= THREADS_MAX:
        scheduler.link.escape(f"it runs more than {THREADS_MAX} threads")

    def run() -> None:
        try:
            thread.run()
        except BaseException:  # noqa: BLE001 (the hook reports it)
            threading.excepthook(threading.ExceptHookArgs((*sys.exc_info(), thread)))
        finally:
            del internals._active[thread.ident]
            scheduler.notify(running.pop(thread))

    running[thread] = []
    limit_memory()
    thread._ident = scheduler.spawn(run)
    internals._active[thread.ident] = thread
    thread._started._flag = True
    scheduler.preempt()


def join(thread: threading.Thread, timeout: float | None = None) -> None:
    """Replaces `Thread.join`."""
    if thread.ident is None:
        raise RuntimeError("cannot join thread before it is started")
    if thread is threading.current_thread():
        raise RuntimeError("cannot join current thread")
    scheduler.wait_until(lambda: thread not in running, timeout, running.get(thread, []))


def is_alive(thread: threading.Thread) -> bool:
    """Replaces `Thread.is_alive`."""
    scheduler.preempt()
    return thread in running


def is_set(event: Any) -> bool:
    """Replaces `Event.is_set`, which busy loops call."""
    scheduler.preempt()
    return bool(event._flag)


def start_new_thread(function: Callable[..., object], args: tuple[object, ...], kwargs: Any = None) -> int | None:
    """Replaces `_thread.start_new_thread`."""
    thread = threading.Thread(target=function, args=args, kwargs=kwargs, daemon=True)
    thread.start()
    return thread.ident


def shutdown() -> None:
    """Waits for all threads that are not daemons. The interpreter calls this when the main thread ends."""
    # After an uncaught exception, the traceback must reach the log even if other threads never end.
    sys.stderr.flush()
    for callback in reversed(internals._threading_atexits):
        callback()
    scheduler.notify(running.pop(threading.main_thread(), []))
    while thread := next((thread for thread in running if not thread.daemon), None):
        join(thread)


def limit_memory() -> None:
    """Limits the heap. Linux counts the stacks of threads too, so each thread raises the limit."""
    wanted = MEMORY_BYTES_MAX + len(running) * STACK_BYTES
    _, hard = resource.getrlimit(resource.RLIMIT_DATA)
    if sys.platform == "linux" and (hard == resource.RLIM_INFINITY or wanted <= hard):
        resource.setrlimit(resource.RLIMIT_DATA, (wanted, hard))


def install(the_scheduler: Scheduler) -> None:
    global scheduler
    scheduler = the_scheduler
    running[threading.main_thread()] = []
    threading.stack_size(STACK_BYTES)
    limit_memory()
    vars(threading).update(Lock=Lock, _allocate_lock=Lock, _CRLock=None, _shutdown=shutdown)
    vars(queue).update(SimpleQueue=SimpleQueue)
    vars(_thread).update(start_new_thread=start_new_thread)
    for method in (start, join, is_alive):
        setattr(threading.Thread, method.__name__, method)
    internals.Event.is_set = is_set
