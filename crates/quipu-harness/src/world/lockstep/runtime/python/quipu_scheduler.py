"""Runs one thread at a time, in an order that the seed determines.

Each thread of the program is a real thread. All but one are blocked on their own real lock, their gate. A
thread that waits chooses the next one and opens its gate. If no thread can run, it ends the step.
"""

from __future__ import annotations

import heapq
import itertools
import math
from _thread import allocate_lock, start_new_thread
from collections.abc import Callable

from quipu_link import Link

MICROSECOND = 1_000
MILLISECOND = 1_000_000
POLL_COST = 50 * MICROSECOND
"""The virtual time that a poll without a result takes."""
PREEMPTION_PROBABILITY = 0.25


class Wait:
    """One wait of a thread. The first event ends it, and later ones are ignored."""

    __slots__ = ("gate", "pending")

    def __init__(self) -> None:
        self.gate = allocate_lock()
        self.gate.acquire()
        self.pending = True


class Scheduler:
    """The runnable threads, and the events that the others wait for."""

    def __init__(self, link: Link) -> None:
        self.link = link
        self._runnable: list[Wait] = []
        self._deadlines: list[tuple[int, int, Wait]] = []
        self._sequence = itertools.count()
        self._conditions: dict[Wait, Callable[[], object]] = {}
        self._busy = 0
        self._switching = True
        self._has_threads = False

    def start(self) -> None:
        """Begins to schedule a node. Until then, the process is the fork server, which must not end a step."""
        self._busy = 0
        self._switching = False

    def spawn(self, function: Callable[[], None]) -> int:
        """Starts a thread, and returns its identifier. The thread runs when it is chosen."""
        self._has_threads = True
        wait = Wait()
        # The thread drops the function before it ends its turn, so that finalizers run within the turn.
        functions = [function]

        def run() -> None:
            wait.gate.acquire()
            try:
                functions.pop()()
            finally:
                self._choose().gate.release()

        identifier = start_new_thread(run, ())
        self._wake(wait)
        return identifier

    def deadline(self, timeout: float | None) -> int | None:
        """Converts a timeout in seconds to a time. `None` means no limit."""
        return None if timeout is None or timeout == math.inf else self.link.now + math.ceil(timeout * 1e9)

    def wait_until(
        self, condition: Callable[[], object], timeout: float | None, queue: list[Wait] | None = None
    ) -> bool:
        """Blocks until the condition holds or the timeout has passed, and returns the condition.

        The condition is tested again after `notify(queue)`. Without a queue, it is tested whenever no
        thread can run.
        """
        if timeout is not None and timeout <= 0 and not condition():
            self.spend(POLL_COST)
        deadline = self.deadline(timeout)
        if not self._has_threads and queue is None:
            return self._wait_alone(condition, deadline)

        while not condition():
            if deadline is not None and deadline <= self.link.now:
                return False
            wait = Wait()
            if queue is None:
                self._conditions[wait] = condition
            else:
                queue.append(wait)
            self._block(wait, deadline)
            self._conditions.pop(wait, None)
            if queue and wait in queue:
                queue.remove(wait)
        return True

    def notify(self, queue: list[Wait]) -> None:
        """Makes the threads in a queue runnable."""
        while queue:
            self._wake(queue.pop())

    def sleep(self, seconds: float | None) -> None:
        self.wait_until(lambda: False, seconds, [])

    def spend(self, nanoseconds: int) -> None:
        """Accounts for work. After a millisecond of it the thread sleeps, so time passes in a busy loop."""
        self._busy += nanoseconds
        if self._busy >= MILLISECOND and not self._switching:
            self._block(Wait(), self.link.now + MILLISECOND)

    def preempt(self) -> None:
        """Sometimes lets another runnable thread continue first."""
        self.spend(MICROSECOND)
        if self._runnable and not self._switching and self.link.random.random() < PREEMPTION_PROBABILITY:
            wait = Wait()
            self._wake(wait)
            self._block(wait, None)

    def _wait_alone(self, condition: Callable[[], object], deadline: int | None) -> bool:
        """The fast path of `wait_until` for a program with one thread."""
        link = self.link
        self._switching = True
        has_waited = False
        while not (holds := condition()) and (deadline is None or deadline > link.now):
            link.wait(deadline)
            has_waited = True
        self._switching = False

        if has_waited:
            # These are the effects of `_choose`, so that both paths give the same run.
            link.random.random()
            self._busy = 0
        return bool(holds)

    def _wake(self, wait: Wait) -> None:
        if wait.pending:
            wait.pending = False
            self._runnable.append(wait)

    def _block(self, wait: Wait, deadline: int | None) -> None:
        if deadline is not None:
            heapq.heappush(self._deadlines, (deadline, next(self._sequence), wait))
        chosen = self._choose()
        if chosen is not wait:
            chosen.gate.release()
            wait.gate.acquire()

    def _choose(self) -> Wait:
        """Removes a random runnable thread. Ends steps until there is one."""
        # The garbage collector can run a finalizer here, which must not switch threads.
        self._switching = True
        while not self._runnable:
            deadline = self._wake_due()
            if not self._runnable:
                self.link.wait(deadline)
        chosen = self._runnable.pop(int(self.link.random.random() * len(self._runnable)))
        self._busy = 0
        self._switching = False
        return chosen

    def _wake_due(self) -> int | None:
        """Wakes the threads whose condition holds or whose deadline has come. Returns the next deadline."""
        for wait, condition in self._conditions.items():
            if condition():
                self._wake(wait)
        while self._deadlines:
            deadline, _, wait = self._deadlines[0]
            if wait.pending and deadline > self.link.now:
                return deadline
            heapq.heappop(self._deadlines)
            self._wake(wait)
        return None
