"""The record of passes, `tests/passed.tsv`: the last result of each suite.

Only the runner writes it. Each line ends with a checksum, and a line that was edited counts as
missing. That detects mistakes, such as a wrong merge; it is no protection against forgery.
"""

import dataclasses
import enum
import fcntl
import hashlib
import os
from dataclasses import dataclass
from pathlib import Path

RECORD = "tests/passed.tsv"
AFTER = " after a failure of "
HEAD = (
    "# Written by tests/run. A line that is changed by hand counts as missing.\n"
    "# suite\tresult\tinputs\tcommit\tended\tseconds\tseeds\tchecksum\n"
)


class State(enum.Enum):
    CURRENT = "current"
    STALE = "stale"
    FAILED = "FAILED"


@dataclass(frozen=True)
class Result:
    suite: str
    #: `passed` or `failed`.
    result: str
    inputs: str
    commit: str
    #: UTC, in the format of ISO 8601.
    ended: str
    seconds: str
    #: `FIRST..END` for a campaign: all seeds if it passed, and the last batch if it failed.
    #: A pass may continue with `AFTER` and the last failure on other inputs.
    seeds: str

    @property
    def has_passed(self) -> bool:
        return self.result == "passed"

    @property
    def last_failure(self) -> str:
        """The first seed of the last batch that has failed, as `SEED@INPUTS`. Empty without one."""
        if self.has_passed:
            return self.seeds.partition(AFTER)[2]
        first, separator, _ = self.seeds.partition("..")
        return f"{first}@{self.inputs}" if separator else ""

    def next_seed(self, inputs: str) -> int:
        """A campaign continues with new seeds, but repeats a batch that has failed.

        After a pass it does so only for the inputs of the failure, as when a fix was discarded.
        """
        seed, _, failed_inputs = self.last_failure.partition("@")
        if seed and (not self.has_passed or failed_inputs == inputs):
            return int(seed)
        return int(self.seeds.partition(AFTER)[0].partition("..")[2] or 0)

    def line(self) -> str:
        text = "\t".join(dataclasses.astuple(self))
        return f"{text}\t{hashlib.sha256(text.encode()).hexdigest()[:8]}\n"


def state(result: Result | None, inputs: str) -> State:
    """A failure stays visible until the suite has passed, also if its inputs have changed."""
    if result is not None and not result.has_passed:
        return State.FAILED
    return State.CURRENT if result is not None and result.inputs == inputs else State.STALE


def read(root: Path) -> dict[str, Result]:
    """The results by the name of their suite. If a merge has left several, a failure counts."""
    path = root / RECORD
    results, damaged = [], set()
    for line in path.read_text(errors="replace").splitlines() if path.exists() else []:
        *fields, _ = line.split("\t")
        if len(fields) == len(dataclasses.fields(Result)) and Result(*fields).line() == line + "\n":
            results.append(Result(*fields))
        else:
            damaged.update(line.split()[:1])
    # The damaged line may have been a failure.
    results = [it for it in results if not (it.has_passed and it.suite in damaged)]
    return {it.suite: it for it in sorted(results, key=lambda it: (not it.has_passed, it.ended))}


def add(root: Path, result: Result) -> None:
    """Replaces the result of one suite, atomically. Several runners may do that at once."""
    path = root / RECORD
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        results = read(root) | {result.suite: result}
        new = path.with_suffix(".new")
        new.write_text(HEAD + "".join(results[name].line() for name in sorted(results)))
        new.replace(path)
    finally:
        os.close(directory)
