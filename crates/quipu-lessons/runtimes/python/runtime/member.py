# The runtime of a node: passes events to the coroutine `node(event, cx)` and offers it a context.
#
# The same code runs in the browser's simulator and, with `stdio.py`, as a program.

import asyncio as _asyncio
import collections as _collections
import json as _json


class ServiceError(Exception):
    """The error of a key-value service, or of a call to another node. `code` tells the caller what to do."""

    def __init__(self, code, text, call):
        super().__init__(text)
        self.code, self.call = code, call


def error_name(code: int) -> str:
    """Returns the `code` of a `ServiceError` for one of Maelstrom's error codes."""
    names = {0: "timeout", 20: "key-does-not-exist", 21: "key-already-exists", 22: "precondition-failed"}
    return names.get(code, "unavailable")


class Event(dict):
    """An event of the node. `request` is the number of a client's request, `call` that of another node's `rpc`."""

    request = call = None


class _Loop(_asyncio.AbstractEventLoop):
    """The event loop of one node. It takes its time and timers from the node, so `asyncio` works in virtual time."""

    # The number of callbacks in one step after which tasks count as endless.
    CALLBACKS_MAX = 1_000_000

    def __init__(self, member):
        self.member, self.ready = member, _collections.deque()
        self.tasks, self.finished, self.errors = set(), [], []

    def run(self, callback, *args):
        """Runs a callback and all that it causes at this moment. Returns the tasks with errors that nobody has seen."""
        outer = _asyncio._get_running_loop()
        _asyncio._set_running_loop(self)
        try:
            callback(*args)
            for _ in range(self.CALLBACKS_MAX):
                if self.errors:
                    raise self.errors.pop()
                if not self.ready:
                    break
                handle = self.ready.popleft()
                if not handle.cancelled():
                    handle._run()
            else:
                raise RuntimeError("Tasks wake each other without end. Wait with `await cx.sleep(ms)`.")
        finally:
            _asyncio._set_running_loop(outer)
        failed = [task for task in self.finished if task._log_traceback]
        self.tasks.difference_update(self.finished)
        self.finished.clear()
        return failed

    def call_soon(self, callback, *args, context=None):
        self.ready.append(_asyncio.Handle(callback, args, self, context))
        return self.ready[-1]

    def call_later(self, delay, callback, *args, context=None):
        handle = _asyncio.Handle(callback, args, self, context)
        self.member.wake(1000 * delay, lambda: self.ready.append(handle))
        return handle

    def call_at(self, when, callback, *args, context=None):
        return self.call_later(when - self.time(), callback, *args, context=context)

    def time(self):
        return self.member.now / 1000

    def create_future(self):
        return _asyncio.Future(loop=self)

    def create_task(self, coroutine, **options):
        task = _asyncio.Task(coroutine, loop=self, **options)
        self.tasks.add(task)
        task.add_done_callback(self.finished.append)
        return task

    def call_exception_handler(self, context):
        # The other reports come from the garbage collector, at times that do not depend on the seed.
        if "handle" in context:
            self.errors.append(context["exception"])

    def get_debug(self):
        return False

    def is_running(self):
        return True

    def is_closed(self):
        return False


def _settle(future, value=None, error=None):
    """Completes a future, unless its waiter has cancelled it."""
    if future.cancelled():
        return
    if error:
        future.set_exception(error)
    else:
        future.set_result(value)


class Member:
    """One node, from its start to its crash."""

    def __init__(self, node, host, me, nodes, draw):
        self.node, self.host, self.now = node, host, 0
        self.cx, self.loop = Context(self, me, nodes, draw), _Loop(self)
        self.waiting, self.timers, self.answered = {}, {}, set()
        self.calls, self.last_call = {}, None

    def start(self, now, recovered):
        self.step(now, self.handle, {"type": "start", "recovered": recovered})

    def request(self, now, number, body):
        self.step(now, self.handle, body, number)

    def peer(self, now, sender, body):
        if "in_reply_to" in body:
            self.step(now, self.returned, body.pop("in_reply_to"), body)
        else:
            call = body.pop("msg_id", None)
            self.step(now, self.handle, {**body, "from": sender}, None, call)

    def rpc(self, to: str, message: dict, timeout: float) -> _asyncio.Future:
        # The first number is random, so that a reply to a call from before a crash matches no new call.
        number = self.last_call = (self.last_call or int(self.cx.random() * 2**30)) + 1
        self.cx.send(to, {**message, "msg_id": number})
        self.calls[number] = self.loop.create_future()
        self.wake(timeout, lambda: self.returned(number, {"type": "error", "code": 0, "text": "no answer in time"}))
        return self.calls[number]

    def returned(self, number: int, body: dict) -> None:
        """Ends a call. A late or repeated reply is dropped."""
        if number in self.calls:
            error = None
            if body["type"] == "error":
                error = ServiceError(error_name(body.get("code")), body.get("text"), "rpc")
            _settle(self.calls.pop(number), body, error)

    def timer(self, now, number):
        self.step(now, self.timers.pop(number))

    def answer(self, now, question, code, value):
        future, call = self.waiting.pop(question)
        self.step(now, _settle, future, value, ServiceError(code, value, call) if code else None)

    def wake(self, ms, callback):
        # At least 1 ms, so that time passes in every loop.
        self.timers[self.host.timer(max(1, ms))] = callback

    def step(self, now, callback, *args):
        self.now = self.cx.now = now
        for task in self.loop.run(callback, *args):
            self.failed(task.exception(), getattr(task, "event", None))

    def handle(self, body, request=None, call=None):
        event = Event(body)
        event.request, event.call = request, call
        coroutine = self.node(event, self.cx)
        # A function without `async` has ended already.
        if _asyncio.iscoroutine(coroutine):
            self.loop.create_task(coroutine).event = event

    def failed(self, error, event):
        """An error of a service is part of a run. It ends one handler, and leaves open what that has done."""
        if not isinstance(error, ServiceError):
            raise error
        self.uncaught(error)
        if event is not None and event.request is not None and event.request not in self.answered:
            self.cx.reply(event, {"type": "error", "code": 13, "text": f"not caught: {error}"})

    def uncaught(self, error):
        self.host.log(f"not caught: {error}")


class Context:
    """The second argument of the node. `state` is its memory, which is lost when it crashes."""

    def __init__(self, member, me, nodes, draw):
        self._member, self._host = member, member.host
        self.me, self.nodes, self.now, self.state = me, list(nodes), 0, {}
        self.peers = [node for node in nodes if node != me]
        self.random = draw

    def after(self, ms, name):
        """Sends an event `{"type": "timer", "name": name}` to this node after some milliseconds."""
        self._member.wake(ms, lambda: self._member.handle({"type": "timer", "name": name}))

    def sleep(self, ms):
        """Waits for some milliseconds."""
        future = self._member.loop.create_future()
        self._member.wake(ms, lambda: _settle(future))
        return future

    def send(self, to, message):
        """Sends a message to another node. It may be lost, late or, rarely, doubled."""
        if to not in self.nodes:
            raise ValueError(f"There is no node {to!r}.")
        if not isinstance(message.get("type"), str):
            raise ValueError('A message needs a `type`, for example `{"type": "merge"}`.')
        self._host.send(to, _json.dumps(message))

    async def rpc(self, to: str, message: dict, timeout: float = 1000) -> dict:
        """Sends a message to another node, and returns the body with which that node calls `reply`.

        Raises a `ServiceError` if the body is an error, or if none arrives within `timeout` milliseconds.
        """
        return await self._member.rpc(to, message, timeout)

    def reply(self, event, body):
        """Answers a client's request, or sends a message back to the node that an event came from."""
        if event.request is None:
            return self.send(event["from"], body if event.call is None else {**body, "in_reply_to": event.call})
        if event.request in self._member.answered:
            raise ValueError(f"The request `{event['type']}` was already answered.")
        self._host.reply(event.request, _json.dumps(body))
        self._member.answered.add(event.request)

    def persist(self, value):
        """Writes a value to this node's disk. After a crash, `start` has the last one in `event["recovered"]`."""
        self._host.persist(_json.dumps(value))

    def kv(self, service):
        """A key-value service: "seq-kv", "lin-kv" or "lww-kv"."""
        return Store(self._member, service)

    def read(self, key, default=None):
        return self.kv("seq-kv").read(key, default)

    def write(self, key, value):
        return self.kv("seq-kv").write(key, value)

    def cas(self, key, old, new, create=False):
        return self.kv("seq-kv").cas(key, old, new, create)


class Store:
    """A key-value service."""

    def __init__(self, member, service):
        self._member, self._service = member, service

    def _ask(self, **body):
        future = self._member.loop.create_future()
        self._member.waiting[self._member.host.ask(self._service, _json.dumps(body))] = future, body["type"]
        return future

    async def read(self, key, default=None):
        try:
            return await self._ask(type="read", key=key)
        except ServiceError as error:
            if default is None or error.code != "key-does-not-exist":
                raise
            return default

    async def write(self, key, value):
        await self._ask(type="write", key=key, value=value)

    async def cas(self, key, old, new, create=False):
        await self._ask(type="cas", key=key, **{"from": old}, to=new, create_if_not_exists=create)
