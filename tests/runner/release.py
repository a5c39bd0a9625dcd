"""`tests/run --all`: runs the suites that a commit has not passed, in a checkout of its own."""

import fcntl
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO

from . import record
from .execution import Runner
from .inputs import Inputs, git
from .table import Refused, Suite

#: Holds the checkout with its builds, and the output of each suite.
PLACE = "target/all"


def lock(root: Path) -> IO[str]:
    """Reserves the checkout until the returned file is closed."""
    (root / PLACE).mkdir(parents=True, exist_ok=True)
    file = (root / PLACE / "lock").open("w")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as why:
        file.close()
        raise Refused("tests/run --all is already running here") from why
    return file


def check_out(root: Path, revision: str) -> Path:
    """Returns a clean checkout of a commit. It keeps the builds of earlier runs."""
    commit = git(root, "rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")
    checkout = root / PLACE / "checkout"
    # Each step can be repeated after an interruption.
    git(root, "init", "--quiet", str(checkout))
    git(checkout, "fetch", "--quiet", "--update-shallow", str(root), commit)
    git(checkout, "checkout", "--quiet", "--force", "--detach", commit)
    git(checkout, "clean", "--quiet", "-ffd")
    return checkout


def due(root: Path, checkout: Path, suites: list[Suite]) -> list[Suite]:
    """The suites that must run: first those that have failed, then the oldest."""
    results, inputs = record.read(root), Inputs(checkout)

    def is_due(suite: Suite) -> bool:
        return record.state(results.get(suite.name), inputs.hash(suite)) != record.State.CURRENT

    def rank(suite: Suite) -> tuple[bool, str]:
        result = results.get(suite.name)
        return (result.has_passed, result.ended) if result else (True, "")

    return sorted((suite for suite in suites if suite.is_required and is_due(suite)), key=rank)


def run(runner: Runner, suites: list[Suite]) -> None:
    """Runs the lanes `hosts` and `seeds` at the same time, and the lane `alone` before or after."""
    logs = runner.root / PLACE / "logs"
    logs.mkdir(exist_ok=True)

    def run_lane(lane: str) -> None:
        for suite in (suite for suite in suites if suite.lane == lane):
            log, start = logs / f"{suite.name}.log", time.monotonic()
            print(f"{suite.name}: started, about {suite.minutes:g} min; see {log}", flush=True)
            with log.open("wb") as output:
                word = "passed" if runner.run(suite, output) else "FAILED"
            print(f"{suite.name}: {word} after {time.monotonic() - start:.0f} s", flush=True)

    phases = [["hosts", "seeds"], ["alone"]]
    if suites and suites[0].lane == "alone":
        phases.reverse()
    for lanes in phases:
        with ThreadPoolExecutor() as pool:
            list(pool.map(run_lane, lanes))
