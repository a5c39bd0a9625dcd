"""Runs one suite, and records its result."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from . import record
from .inputs import Inputs, git
from .table import Suite

#: Variables that change what a test does. A pass with one of them would prove something else.
SWITCHES = re.compile(
    r"SEEDS|PLANTED|REGENERATE|FILES|FILES_BUG|HOSTS|TAKEOVERS|TRANSPORT_NODES|PROPTEST_.*"
    r"|NEXTEST_.*|CARGO_TARGET_DIR|CLUSTER_(?!SYSTEM$).*"
    r"|PROGRAM|WITNESS_PROGRAM|CARGO_BUILD_TARGET_DIR|RUSTUP_TOOLCHAIN|(CARGO_.*_)?RUST(DOC)?FLAGS"
)

#: A result of nextest for the program in `tests/tests/it`, with the modules of the test.
RESULT = re.compile(rb"\s*PASS .* tests::it (\S+)::\w+$")

#: A result of nextest for a unit test, with its crate.
CRATE = re.compile(rb"\s*PASS \[.*?\] \(.*?\) ([\w-]+)(::bin/\S+)? ")

#: Seconds for a build, and for a command in addition to three times the minutes of its suite.
BUILD_TIMEOUT = 3600

#: Seconds between SIGTERM and SIGKILL, in which tests remove their hosts.
STOP_TIMEOUT = 20


class Stopped(Exception):
    """The operator has stopped the runner. The suite has no result."""


class Commands:
    """Runs shell commands in process groups of their own, so that they can be ended completely."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._running: set[subprocess.Popen[bytes]] = set()
        self.is_stopped = False

    def stop(self) -> None:
        """Ends the running commands, and refuses further ones."""
        with self._lock:
            self.is_stopped = True
            for process in self._running:
                self._end(process)

    def _end(self, process: subprocess.Popen[bytes]) -> None:
        def send(number: int) -> None:
            with self._lock, contextlib.suppress(ProcessLookupError):
                if process in self._running:
                    os.killpg(process.pid, number)

        send(signal.SIGTERM)
        _after(STOP_TIMEOUT, lambda: send(signal.SIGKILL))

    def run(self, words: list[str], job: "Job", timeout: float) -> bool:
        """Passes each line of the output to the job. Returns whether the exit status is 0."""
        with self._lock:
            if self.is_stopped:
                raise Stopped
            process = subprocess.Popen(
                words,
                cwd=job.checkout,
                env=job.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                process_group=0,
            )
            self._running.add(process)

        def copy() -> None:
            assert process.stdout is not None
            with process.stdout:
                for line in process.stdout:
                    try:
                        job.on_line(line)
                    except OSError as why:
                        # The pipe of the output is closed, or its disk is full.
                        if not self.is_stopped:
                            self.stop()
                            print(f"tests/run: the output is lost: {why}", file=sys.stderr)

        reader = threading.Thread(target=copy, daemon=True)
        reader.start()
        try:
            status = process.wait(timeout)
        except subprocess.TimeoutExpired:
            job.on_line(f"timed out after {timeout:.0f} s\n".encode())
            self._end(process)
            process.wait()
            status = 1
        # A process that the command has left behind can keep the pipe open forever.
        reader.join(STOP_TIMEOUT)
        with self._lock:
            self._running.remove(process)
            if self.is_stopped:
                raise Stopped
        return status == 0


def _after(seconds: float, action: Callable[[], None]) -> None:
    timer = threading.Timer(seconds, action)
    timer.daemon = True
    timer.start()


@dataclass
class Job:
    """One run of a suite."""

    checkout: Path
    environment: dict[str, str]
    output: BinaryIO
    skips: int = 0
    #: Paths that may be the files of the tests that have passed in `tests/tests/it`.
    sources: set[str] = field(default_factory=set)
    #: The crates of the unit tests that have passed.
    crates: set[str] = field(default_factory=set)

    def on_line(self, line: bytes) -> None:
        # The test harness may have begun the line with the name of a test.
        self.skips += bool(re.search(rb"(^|\.\.\. )\s*SKIPPED\b", line))
        if passed := RESULT.match(line):
            modules = Path(passed[1].decode(errors="replace").replace("::", "/"))
            self.sources.update(f"tests/tests/it/{it}.rs" for it in [modules, *modules.parents])
        if passed := CRATE.match(line):
            self.crates.add(passed[1].decode())
        if not self.output.closed:
            self.output.write(line)
            self.output.flush()


@dataclass
class Runner:
    #: The checkout that has the record.
    root: Path
    #: The checkout that is tested.
    checkout: Path
    #: All suites of that checkout.
    table: list[Suite]
    #: Whether a skipped test is a failure. Otherwise a pass with a skip is not recorded.
    is_strict: bool
    wait_for_packages: Callable[[], None]
    #: Seeds that the caller has chosen for a campaign. Such a run is not recorded.
    seeds: str | None = None
    commands: Commands = field(default_factory=Commands)
    #: The names of the suites in which a check did not run.
    incomplete: list[str] = field(default_factory=list)

    def run(self, suite: Suite, output: BinaryIO) -> bool:
        """Returns whether the suite has passed."""
        job = Job(self.checkout, self._environment(suite), output)
        files = Inputs(self.checkout)
        times, inputs = files.times(suite), files.hash(suite)
        commit = git(self.checkout, "describe", "--always", "--abbrev=8", "--exclude=*")
        start = time.monotonic()
        has_passed = not suite.build or self._shell(suite, suite.build, job, BUILD_TIMEOUT)
        self.wait_for_packages()
        seeds = "-"
        if suite.batch:
            has_passed, seeds = self._campaign(suite, job, inputs, has_passed)
        elif has_passed:
            has_passed = self._command(suite, job)
        if job.skips:
            self.incomplete.append(suite.name)
        if job.skips and self.is_strict:
            job.on_line(f"{suite.name} has failed: {job.skips} checks did not run\n".encode())
            has_passed = False
        if unlisted := sorted(job.sources & Inputs(self.checkout).other_tests(suite)):
            job.on_line(f"{suite.name} has failed: its tests_in lacks {unlisted[0]}\n".encode())
            has_passed = False
        if unlisted := sorted(it for it in job.crates if not suite.names(it)):
            job.on_line(f"{suite.name} has failed: add {unlisted[0]} to its crates\n".encode())
            has_passed = False
        if reason := self._why_not_recorded(suite, job, inputs, times, has_passed):
            job.on_line(f"{suite.name} is not recorded: {reason}\n".encode())
        else:
            ended = time.strftime("%Y-%m-%dT%H:%MZ", time.gmtime())
            word, seconds = "passed" if has_passed else "failed", f"{time.monotonic() - start:.0f}"
            result = record.Result(suite.name, word, inputs, commit, ended, seconds, seeds)
            record.add(self.root, result)
        return has_passed

    def _why_not_recorded(
        self, suite: Suite, job: Job, inputs: str, times: list[int], has_passed: bool
    ) -> str | None:
        if has_passed and job.skips:
            return f"{job.skips} checks did not run"
        if suite.batch and self.seeds:
            return "SEEDS is set"
        files = Inputs(self.checkout)
        if files.hash(suite) != inputs:
            return "its inputs have changed during the run"
        # The suites with mutants, which are not required, change and restore their inputs.
        if has_passed and suite.is_required and files.times(suite) != times:
            return "an input was written during the run"
        last = record.read(self.root).get(suite.name)
        if last and not last.has_passed and self._is_older_than(last.commit):
            return f"it has failed on the later commit {last.commit}"
        return None

    def _is_older_than(self, commit: str) -> bool:
        """Whether the tested commit is an ancestor of that one, as in a search for a regression."""
        # A rebase may have removed that commit.
        ancestors = git(self.root, "rev-list", "--ignore-missing", "--skip=1", commit, "--")
        return git(self.checkout, "rev-parse", "HEAD") in ancestors.split()

    def _campaign(self, suite: Suite, job: Job, inputs: str, is_built: bool) -> tuple[bool, str]:
        """Runs batches of seeds for the minutes of the suite. Returns the seeds for the record."""
        if self.seeds:
            is_single = self.seeds.isdecimal()
            chosen = f"{self.seeds}..{int(self.seeds) + 1}" if is_single else self.seeds
            job.environment["SEEDS"] = chosen
            return is_built and self._command(suite, job), self.seeds
        last = record.read(self.root).get(suite.name)
        first = end = last.next_seed(inputs) if last else 0
        deadline = time.monotonic() + 60 * suite.minutes
        while end == first or time.monotonic() < deadline:
            batch = job.environment["SEEDS"] = f"{end}..{end + suite.batch}"
            if not (is_built and self._command(suite, job)):
                job.on_line(f"to repeat it: SEEDS={batch} tests/run {suite.name}\n".encode())
                return False, batch
            end += suite.batch
        failure = last.last_failure if last else ""
        is_open = failure and not failure.endswith(inputs)
        return True, f"{first}..{end}" + (record.AFTER + failure if is_open else "")

    def _command(self, suite: Suite, job: Job) -> bool:
        return self._shell(suite, suite.command, job, BUILD_TIMEOUT + 180 * suite.minutes)

    def _shell(self, suite: Suite, script: str, job: Job, timeout: float) -> bool:
        priority = ["nice", "-n", "15"] if suite.lane == "seeds" else []
        words = [*priority, "bash", "-euo", "pipefail", "-c", script]
        return self.commands.run(words, job, timeout)

    def _environment(self, suite: Suite) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not SWITCHES.fullmatch(name)}
        listed = " | ".join(f"({' '.join(it.tests.split())})" for it in self.table if it.tests)
        own = {"TESTS": " ".join(suite.tests.split()), "LISTED_TESTS": listed}
        # The runner and the scripts read the output of cargo and nextest.
        own["CARGO_TERM_COLOR"] = "never"
        return kept | own | ({"CLUSTER_NO_SKIPS": "1"} if self.is_strict else {})
