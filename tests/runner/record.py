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
    seeds: str

    @property
    def has_passed(self) -> bool:
        return self.result == "passed"

    @property
    def next_seed(self) -> int:
        """A campaign continues with new seeds, but repeats a batch that has failed."""
        first, separator, end = self.seeds.partition("..")
        return int(end if self.has_passed else first) if separator else 0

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
    results = []
    for line in path.read_text(errors="replace").splitlines() if path.exists() else []:
        *fields, _ = line.split("\t")
        if len(fields) == len(dataclasses.fields(Result)) and Result(*fields).line() == line + "\n":
            results.append(Result(*fields))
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
