"""Runs the random programs on two local servers, and fails if a reply differs.

Usage: compare.py QUIPU_PORT REDIS_PORT

QUIPU_LUA_SEED is the first seed, and QUIPU_LUA_PROGRAMS the number of programs of each family.
"""

import os
import socket
import sys

from programs import FAMILIES, PRELUDE, program


class Server:
    def __init__(self, port: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", int(port)), timeout=60)
        self.replies = self.socket.makefile("rb")

    def run(self, script: str) -> bytes:
        """Returns the reply to a script, as it was sent."""
        code = (PRELUDE + script).encode()
        self.socket.sendall(b"*3\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n0\r\n" % (len(code), code))
        return self.read()

    def read(self) -> bytes:
        line = self.replies.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        if line.startswith(b"*"):
            return line + b"".join(self.read() for _ in range(int(line[1:])))
        if line.startswith(b"$") and int(line[1:]) >= 0:
            return line + self.replies.read(int(line[1:]) + 2)
        return line


def main() -> int:
    quipu, redis = map(Server, sys.argv[1:])
    first = int(os.environ.get("QUIPU_LUA_SEED", "1"))
    seeds = range(first, first + int(os.environ.get("QUIPU_LUA_PROGRAMS", "300")))
    status = 0

    for family in FAMILIES:
        differences, errors = [], 0
        for seed in seeds:
            script = program(family, seed)
            ours, theirs = quipu.run(script), redis.run(script)
            errors += theirs.startswith(b"-")
            if ours != theirs:
                differences.append((len(script), seed, script, ours, theirs))
        print(f"{family.__name__}: {len(differences)} of {len(seeds)} differ, {errors} fail in Redis")

        if differences:
            _, seed, script, ours, theirs = min(differences)
            print(f"  QUIPU_LUA_SEED={seed} QUIPU_LUA_PROGRAMS=1\n  {script}\n  Redis {theirs!r}\n  here  {ours!r}")
        # Programs that only fail would compare nothing.
        if differences or errors > len(seeds) // 2 + 1:
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
