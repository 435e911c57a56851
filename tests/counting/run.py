"""Runs the programs of docs/server/counting.md against exact models, with delay, lost replies, a kill and a partition."""

import argparse
import re
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from threading import Event

import page
from clients import Clients
from cluster import NAMES, REGIONS, SETUPS, Cluster
from mistakes import MISTAKES
from models import MODELS, Metering, Model
from waiting import each, eventually, spawn


class Traffic:
    """Runs the rounds of a model, one after the other."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.rounds = 0
        self.stopped = Event()
        self.outcome = spawn(self._run)

    def _run(self) -> None:
        while not self.stopped.wait(0.2):
            self.model.round(self.rounds)
            self.rounds += 1

    def advance(self) -> None:
        """Waits until a round has ended. Each call in it has a deadline."""
        before = self.rounds
        while self.rounds == before:
            if self.outcome.done():
                self.outcome.result()
            time.sleep(0.05)

    def stop(self) -> None:
        self.stopped.set()
        self.outcome.result()


class WrongRecipes:
    """Runs each mistake until its model finds it. The mistakes of one recipe have different databases."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.unnoticed: dict[str, Model] = {}
        if cluster.setup == SETUPS["weakest"]:
            databases: Counter[str] = Counter()
            for name, (recipe, right, wrong, _) in MISTAKES.items():
                databases[recipe] += 1
                database = databases[recipe]
                self.unnoticed[name] = MODELS[recipe](page.load(recipe, right, wrong), Clients(cluster, database), seed)

    def run(self, step: Callable[[Model], None]) -> None:
        def examine(name: str) -> None:
            try:
                step(self.unnoticed[name])
            except AssertionError as finding:
                assert re.match(MISTAKES[name].finding, str(finding)), f"'{name}' fails for another reason"
                del self.unnoticed[name]

        each(list(self.unnoticed), examine)


def test(cluster: Cluster, seed: int, report: Callable[[str], None]) -> None:
    cluster.start()
    clients = Clients(cluster)
    models = [model(page.load(name), clients, seed) for name, model in MODELS.items()]
    wrong = WrongRecipes(cluster, seed)
    mistakes = len(wrong.unnoticed)
    wrong.run(lambda model: model.round(0))

    report("delay and lost replies")
    traffic = [Traffic(model) for model in models]
    each(traffic, Traffic.advance)

    home = cluster.home()
    report(f"kill of the home, {NAMES[home]}")
    cluster.kill(NAMES[home])
    if cluster.setup.is_production:
        # A like's token may need the killed site.
        each([it for it in traffic if not isinstance(it.model, MODELS["likes"])], Traffic.advance)
    cluster.launch(home)
    cluster.wait_until_whole()
    each(traffic, Traffic.advance)

    report("partition")
    sides = cluster.partition()
    wrong_in_partition = spawn(wrong.run, lambda model: model.partitioned(sides))
    each(models, lambda model: model.partitioned(sides))
    wrong_in_partition.result()
    cluster.heal()
    each(traffic, Traffic.stop)

    report("comparison")
    each(models, lambda model: model.finish())
    wrong.run(lambda model: model.finish())
    for model in models:
        if isinstance(model, Metering) and not cluster.setup.is_production:
            model.check_durability()
    # Sites correct a resent count when they hear of each other. The second pass shows that the result stays.
    for _ in range(2):
        cluster.sync()
        each(models, lambda model: each(REGIONS, lambda region: eventually(lambda: model.check(region))))
    wrong.run(lambda model: model.check(0))

    assert not wrong.unnoticed, f"these wrong recipes pass: {list(wrong.unnoticed)}"
    assert clients.lost_replies > 0, "no reply was lost"
    rounds = sum(it.rounds for it in traffic)
    report(f"exact after {rounds} rounds and {clients.lost_replies} lost replies; {mistakes} wrong recipes failed")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("setup", choices=SETUPS)
    parser.add_argument("--quipu", type=Path, default=page.ROOT / "target/debug/quipu")
    parser.add_argument("--seed", type=int, default=1, help="chooses the amounts and clicks, but not the timing")
    arguments = parser.parse_args()

    page.check_files()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    start = time.monotonic()

    def report(text: str) -> None:
        print(f"{arguments.setup}, {time.monotonic() - start:.0f} s: {text}", flush=True)

    with (
        tempfile.TemporaryDirectory(prefix="quipu-counting-", ignore_cleanup_errors=True) as folder,
        closing(Cluster(SETUPS[arguments.setup], arguments.quipu.resolve(), Path(folder))) as cluster,
    ):
        try:
            test(cluster, arguments.seed, report)
        except Exception:
            print(cluster.logs(), flush=True)
            raise


if __name__ == "__main__":
    main()
