# Compiles a learner's source for the simulator, in Pyodide. The global `runtime` is the text of `member.py`.

import ast
import builtins
import gc
import json
import os
import random
import re
import sys
import time
import traceback
import types
import warnings

FILE = "your-node.py"
ROUNDS_MAX = 1_000_000


class Stop(BaseException):
    """A message and its line. A learner's `except Exception` does not catch it."""


def refuse_sleep(*_):
    raise RuntimeError("Time is simulated here. Use `await cx.sleep(ms)`.")


time.sleep = refuse_sleep


def refuse_files(*_, **__):
    raise RuntimeError("A node has no files. Use `cx.persist(value)`.")


# The present moment in milliseconds. Copies of the module `time` read it, too.
clock = [0]
time.time = time.monotonic = time.perf_counter = lambda: clock[0] / 1000
time.time_ns = time.monotonic_ns = time.perf_counter_ns = lambda: round(clock[0] * 1_000_000)

# The modules `uuid` and `secrets` draw from the seed, too.
os.urandom = random._urandom = random.randbytes

# The ways to JavaScript, and from there to the network.
CLOSED = {"js", "pyodide", "pyodide_js", "_pyodide", "_pyodide_core", "ctypes"}
# The ways to things that nodes have in common, such as files.
CLOSED |= {"builtins", "gc", "importlib", "io", "os", "pathlib", "posix", "shutil", "tempfile"}
sys.modules["js"] = sys.modules["pyodide_js"] = None


def own_import():
    """Returns an `import` that gives a node copies of modules. Nodes could share the originals, instead of sending messages."""
    copies = {}

    def import_copy(name, *rest):
        if name.split(".")[0] in CLOSED:
            raise ImportError(f"A node cannot import `{name}`.")
        module = builtins.__import__(name, *rest)
        if module.__name__ not in copies:
            copies[module.__name__] = types.ModuleType(module.__name__)
            copies[module.__name__].__dict__.update(module.__dict__)
        return copies[module.__name__]

    return import_copy


def is_shared(target):
    """True for a module, class or function of the standard library, of which all nodes see the same one."""
    if isinstance(target, types.ModuleType):
        return sys.modules.get(target.__name__) is target
    if not isinstance(target, (type, types.FunctionType)):
        return False
    return getattr(sys.modules.get(target.__module__), target.__qualname__.split(".")[0], None) is not None


def unshared(target):
    """Returns an object whose attribute is about to change, unless nodes could share state in it."""
    if is_shared(target):
        raise TypeError(f"Cannot change `{target.__name__}`, because all nodes share it. Send messages instead.")
    return target


def passed_through(function, node):
    """Returns the expression `function(node)`."""
    return ast.copy_location(ast.Call(ast.Name(function, ast.Load()), [node], []), node)


class Instrument(ast.NodeTransformer):
    """Lets the sandbox see each round of a loop, each assignment to an attribute, and each call of `merge`."""

    def visit_Attribute(self, attribute):
        self.generic_visit(attribute)
        if not isinstance(attribute.ctx, ast.Load):
            attribute.value = passed_through("_unshared", attribute.value)
        return attribute

    def visit_While(self, loop):
        self.generic_visit(loop)
        call = ast.parse(f"_round({loop.lineno})").body[0]
        loop.body.insert(0, ast.copy_location(call, loop))
        return loop

    visit_For = visit_While


# `dataclasses` looks up the module of a class.
sys.modules["node"] = types.ModuleType("node")

RUNTIME = compile(runtime, "member.py", "exec")


def own_runtime():
    """Returns the names of `member.py`, evaluated anew. Nodes could share state in its classes, instead of sending messages."""
    names = {}
    exec(RUNTIME, names)
    return names


def line_of(error):
    """The last line of the learner's source in the traceback of an error."""
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == FILE]
    return lines[-1] if lines else None


class Sandbox:
    """The nodes of one run."""

    def __init__(self, source):
        # The traceback of the previous source's error may hold a coroutine, whose warning would blame this source.
        gc.collect()
        tree = ast.fix_missing_locations(Instrument().visit(ast.parse(source, FILE)))
        self.code = compile(tree, FILE, "exec")
        self.rounds, self.forgotten = ROUNDS_MAX, None
        warnings.simplefilter("always", RuntimeWarning)
        warnings.showwarning = self.warn

    def warn(self, message, category, file, line, *_):
        """Python warns when a coroutine ends that nobody has awaited. It has done nothing then."""
        if "never awaited" in str(message):
            self.forgotten = self.forgotten or Stop(f"{message}; is an `await` missing?", line if file == FILE else None)

    def round(self, line):
        self.rounds -= 1
        if self.rounds < 0:
            raise Stop(f"The loop in line {line} takes too long. Does it end? One event may cause a million rounds of loops.", line)

    def module(self, log, seed, own):
        """Evaluates the source anew, so variables outside the function belong to one node. Returns its names."""
        random.seed(seed)
        names = {"__name__": "node", "_round": self.round, "print": log, "ServiceError": own["ServiceError"]}
        names["_unshared"] = unshared
        names["__builtins__"] = {**vars(builtins), "__import__": own_import(), "open": refuse_files}
        names["__builtins__"]["setattr"] = lambda target, name, value: setattr(unshared(target), name, value)
        exec(self.code, names)
        return names

    def start(self, host, me, nodes, draw, seed):
        """Creates a node."""
        own = own_runtime()
        names = self.module(lambda *items, **_: host.log(" ".join(map(str, items))), seed, own)
        if "node" not in names:
            raise Stop("The source has no function `node(event, cx)`.", None)

        class Learner(own["Member"]):
            """A node that reports the line of an error that nobody caught."""

            def uncaught(self, error):
                super().uncaught(error)
                self.host.uncaught(error.call, error.code, str(error), line_of(error))

        return Learner(names["node"], host, me, nodes.to_py(), draw)

    def step(self, member, method, now, *arguments):
        self.rounds, self.forgotten = ROUNDS_MAX, None
        clock[0] = now
        getattr(member, method)(now, *(json.loads(text) if text else None for text in arguments))
        if self.forgotten:
            raise self.forgotten


def problem(error):
    """The message of an error and its line in the learner's source."""
    if isinstance(error, Stop):
        return json.dumps(error.args)
    if isinstance(error, SyntaxError):
        return json.dumps([f"Syntax error: {error.msg}.", error.lineno])
    if isinstance(error, MemoryError):
        return json.dumps([None, line_of(error)])
    text = str(error).removeprefix("Error: ")
    if re.search(r"\b(coroutine|Future)\b", text):
        text += "; is an `await` missing?"
    return json.dumps([text if type(error).__name__ == "JsException" else f"{type(error).__name__}: {text}", line_of(error)])


def state(member):
    return json.dumps(member.cx.state, default=lambda value: sorted(value, key=str) if isinstance(value, (set, frozenset)) else str(value))


def attempt(action, *arguments):
    """Returns the result of an action, and the problem that prevented it."""
    try:
        return action(*arguments), None
    except BaseException as error:
        return None, problem(error)
