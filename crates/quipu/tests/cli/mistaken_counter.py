"""A counter with one common mistake, which the first argument names. `causes.rs` checks the cause that it is given."""

import json
import os
import select
import sys
import time
from collections.abc import Generator
from typing import Any

Body = dict[str, Any]
# Yields requests to the store, receives their answers, and returns the fields of the reply.
Handler = Generator[Body, Body, Body]

MISTAKE = sys.argv[1]
GOSSIPS = MISTAKE in ("maximum", "overwrite", "floats", "slow")
PERIOD = 60.0 if MISTAKE == "slow" else 0.1


class Node:
    """Serves requests on one thread."""

    def __init__(self) -> None:
        self.me = ""
        self.peers: list[str] = []
        self.total = 0
        self.counts: dict[str, float] = {}
        self.last_id = 0
        self.waiting: dict[int, tuple[Body, Handler]] = {}

    def send(self, dest: str, body: Body) -> None:
        sys.stdout.write(json.dumps({"src": self.me, "dest": dest, "body": body}) + "\n")
        sys.stdout.flush()

    def take(self, message: Body) -> None:
        body = message["body"]
        if body["type"] == "gossip":
            self.total = body["total"] if MISTAKE == "overwrite" else max(self.total, body["total"])
            for node, count in body["counts"].items():
                self.counts[node] = max(count, self.counts.get(node, 0))
        elif "in_reply_to" not in body:
            self.advance(message, self.handle(body), None)
        elif MISTAKE != "drops-answers":
            self.advance(*self.waiting.pop(body["in_reply_to"]), body)

    def advance(self, request: Body, handler: Handler, answer: Body | None) -> None:
        try:
            question = next(handler) if answer is None else handler.send(answer)
        except StopIteration as end:
            reply = {"type": request["body"]["type"] + "_ok", "in_reply_to": request["body"]["msg_id"]}
            if not (MISTAKE == "no-reply" and reply["type"] == "add_ok"):
                self.send(request["src"], reply | end.value)
            return
        self.last_id += 1
        self.waiting[self.last_id] = (request, handler)
        self.send("lin-kv", question | {"msg_id": self.last_id})
        if MISTAKE == "blocks":
            time.sleep(1000)

    def handle(self, body: Body) -> Handler:
        sys.stderr.write(f"{self.me} got {body['type']}\n")
        if body["type"] == "init":
            self.me = body["node_id"]
            self.peers = [node for node in body["node_ids"] if node != self.me]
            if MISTAKE == "init-twice":
                self.send("c0", {"type": "init_ok", "in_reply_to": body["msg_id"]})
                time.sleep(0.01)
        elif body["type"] == "read":
            return {"value": self.value() if GOSSIPS else (yield from read())}
        elif GOSSIPS:
            self.total += body["delta"]
            self.counts[self.me] = self.counts.get(self.me, 0) + body["delta"] / 100
        elif MISTAKE == "overlaps":
            before = self.total
            if (yield swap("sum", before, before + body["delta"]))["type"] == "cas_ok":
                self.total = before + body["delta"]
        else:
            yield from add(body["delta"])
        return {}

    def value(self) -> int:
        if MISTAKE in ("maximum", "overwrite"):
            return self.total
        cents = sum(self.counts.values()) * 100
        return int(cents - 1e-9) if MISTAKE == "floats" else round(cents)

    def serve(self) -> None:
        rest, due = b"", time.monotonic() + PERIOD
        while True:
            if GOSSIPS and due <= time.monotonic():
                due += PERIOD
                for peer in self.peers:
                    self.send(peer, {"type": "gossip", "total": self.total, "counts": self.counts})
            if GOSSIPS and not select.select([0], [], [], max(0.001, due - time.monotonic()))[0]:
                continue
            *lines, rest = (rest + (os.read(0, 65536) or sys.exit())).split(b"\n")
            for line in lines:
                self.take(json.loads(line))


def read() -> Generator[Body, Body, int]:
    answer = yield {"type": "read", "key": "sum"}
    return int(answer.get("value", 0))


def swap(key: str, old: object, new: object) -> Body:
    return {"type": "cas", "key": key, "from": old, "to": new, "create_if_not_exists": MISTAKE != "no-create"}


def add(delta: int) -> Generator[Body, Body, None]:
    while MISTAKE == "never-unlocks" and (yield swap("owner", "free", "n0"))["type"] == "error":
        pass
    total = yield from read()
    tries = {"ignores": 1, "gives-up": 2}.get(MISTAKE, sys.maxsize)
    for _ in range(tries):
        if (yield swap("sum", total, total + delta))["type"] == "cas_ok":
            return
        if MISTAKE == "sleeps":
            time.sleep(100)
        while MISTAKE == "reads-forever":
            yield from read()
        if MISTAKE != "no-reread":
            total = yield from read()


Node().serve()
