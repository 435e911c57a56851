# The world of a program: Maelstrom's protocol, one JSON message per line on stdin and stdout.

import json as _json

from member import Member, error_name

_quote = _json.encoder.encode_basestring_ascii


def _with_field(text: str, name: str, number: int) -> str:
    """Sets a field of a JSON object. The usual case needs no parsing."""
    if text.startswith('{"') and name not in text and isinstance(number, int):
        return f'{text[:-1]}, "{name}": {number}}}'
    return _json.dumps({**_json.loads(text), name: number})


class _World:
    def __init__(self, load):
        import heapq, os, random, select, sys, time

        self.heapq, self.os, self.random, self.select, self.sys, self.time = heapq, os, random, select, sys, time
        self.due, self.early, self.requests, self.questions = [], [], {}, set()
        self.count, self.member, self.load = 0, None, load
        # Stdout is the network, so `print` writes to the log.
        self.network, sys.stdout = sys.stdout, sys.stderr

    def now(self):
        return self.time.monotonic() * 1000

    def write(self, to, body):
        self.send(to, _json.dumps(body))

    def send(self, to, text):
        self.network.write(f'{{"src": {_quote(self.me)}, "dest": {_quote(to)}, "body": {text}}}\n')
        self.network.flush()

    def reply(self, number, text):
        client, msg_id = self.requests.pop(number)
        self.send(client, _with_field(text, "in_reply_to", msg_id))

    def later(self, ms, action):
        self.count += 1
        self.heapq.heappush(self.due, (self.now() + ms, self.count, action))
        return self.count

    def ask(self, service, text):
        question = self.later(1000, lambda number: self.answer(number, "timeout", "no answer in time"))
        self.questions.add(question)
        self.send(service, _with_field(text, "msg_id", question))
        return question

    def answer(self, question, code, value):
        if question in self.questions:
            self.questions.remove(question)
            self.member.answer(self.now(), question, code, value)

    def timer(self, ms):
        return self.later(ms, lambda number: self.member.timer(self.now(), number))

    def persist(self, text):
        with open("node.json.new", "w") as file:
            file.write(text)
        self.os.replace("node.json.new", "node.json")

    def log(self, text):
        print(text, file=self.sys.stderr)

    def start(self, client, body):
        self.me, self.nodes = body["node_id"], body["node_ids"]
        self.member = Member(self.load(), self, self.me, self.nodes, self.random.random)
        self.write(client, {"type": "init_ok", "in_reply_to": body["msg_id"]})
        recovered = _json.load(open("node.json")) if self.os.path.exists("node.json") else None
        self.member.start(self.now(), recovered)
        for line in self.early:
            self.receive(line)

    def receive(self, line):
        message = _json.loads(line)
        client, body = message["src"], message["body"]
        if self.member is None:
            return self.start(client, body) if body["type"] == "init" else self.early.append(line)
        if client in self.nodes:
            return self.member.peer(self.now(), client, body)
        msg_id, answers = body.pop("msg_id", None), body.pop("in_reply_to", None)
        if answers is not None and body["type"] == "error":
            self.answer(answers, error_name(body["code"]), body.get("text"))
        elif answers is not None:
            self.answer(answers, None, body.get("value"))
        else:
            self.count += 1
            self.requests[self.count] = (client, msg_id)
            self.member.request(self.now(), self.count, body)

    def run(self):
        rest = b""
        while True:
            due = self.due[0][0] if self.due else None
            wait = None if due is None else max(0, due - self.now()) / 1000
            is_readable = self.select.select([0], [], [], wait)[0]
            # Timers come first, so that a steady stream of messages cannot delay them.
            if due is not None and (not is_readable or due <= self.now()):
                _, number, action = self.heapq.heappop(self.due)
                action(number)
                continue
            data = self.os.read(0, 1 << 16)
            if not data:
                return
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                self.receive(line.decode())


def serve(load):
    """Runs a node until stdin ends. `load` returns the learner's function."""
    _World(load).run()
