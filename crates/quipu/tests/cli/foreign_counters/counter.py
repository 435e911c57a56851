"""A counter on one key, with a thread per request. It reads behind a fence, and sends heartbeats."""

import itertools
import json
import queue
import sys
import threading
import time
import uuid
from typing import Any

# With "resets", a node writes 0 when it starts.
MISTAKE: str = "no mistake"

Json = dict[str, Any]

output = threading.Lock()
ids = itertools.count(1)
waiting: dict[int, queue.Queue[Json]] = {}


def send(me: str, dest: str, body: Json) -> None:
    with output:
        print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def ask_store(me: str, request: Json) -> Json:
    msg_id = next(ids)
    answer: queue.Queue[Json] = queue.Queue()
    waiting[msg_id] = answer
    send(me, "seq-kv", {**request, "msg_id": msg_id})
    return answer.get()


def stored_sum(me: str) -> int:
    return int(ask_store(me, {"type": "read", "key": "sum"}).get("value", 0))


def add(me: str, delta: int) -> None:
    while True:
        old = stored_sum(me)
        swap = {"type": "cas", "key": "sum", "from": old, "to": old + delta, "create_if_not_exists": True}
        if ask_store(me, swap)["type"] == "cas_ok":
            return


def tick(me: str, nodes: list[str]) -> None:
    while True:
        time.sleep(0.2)
        for node in nodes:
            if node != me:
                send(me, node, {"type": "heartbeat"})


def handle(me: str, client: str, request: Json) -> None:
    reply = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"]}

    if request["type"] == "init":
        if MISTAKE == "resets":
            ask_store(me, {"type": "write", "key": "sum", "value": 0})
        threading.Thread(target=tick, args=(me, request["node_ids"]), daemon=True).start()
    elif request["type"] == "add":
        add(me, request["delta"])
    else:
        ask_store(me, {"type": "write", "key": "fence-" + me, "value": str(uuid.uuid4())})
        reply["value"] = stored_sum(me)
    send(me, client, reply)


for line in sys.stdin:
    print("received", line, end="", file=sys.stderr)
    message = json.loads(line)
    body = message["body"]

    if body.get("in_reply_to") in waiting:
        waiting.pop(body["in_reply_to"]).put(body)
    elif body["type"] in ("init", "add", "read"):
        threading.Thread(target=handle, args=(message["dest"], message["src"], body), daemon=True).start()
