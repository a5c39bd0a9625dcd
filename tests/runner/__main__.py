"""Runs the suites of tests/suites.toml, and records their results in tests/passed.tsv.

Without arguments it runs the lints and tests that every commit must pass. As root, it installs
missing packages into a container tree. The exit status is 0 if no selected suite has failed, 1 if
one has, 2 after an error, and 130 after a signal. A skip is a failure only in CI and with --all.
With --status and --all, it is 0 only if all required suites are current.
"""

import argparse
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

from . import record, release, table
from .execution import Commands, Runner, Stopped
from .inputs import Inputs, git
from .packages import Installation, installer


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/run", description=__doc__, allow_abbrev=False)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "suites", nargs="*", default=[], metavar="SUITE", help="run these suites in this checkout"
    )
    mode.add_argument(
        "--status", action="store_true", help="show which suites have passed on the current code"
    )
    mode.add_argument(
        "--all",
        nargs="?",
        const="HEAD",
        metavar="COMMIT",
        help="run the suites that the commit has not passed, in a checkout of its own; "
        "stop it with Ctrl-C, and run it again to resume",
    )
    return parser.parse_args()


def status(root: Path, checkout: Path) -> bool:
    """Prints the state of each suite. Returns whether all required ones are current."""
    results, inputs = record.read(root), Inputs(checkout)
    suites = table.read(checkout)
    width = max(len(suite.name) for suite in suites)
    due = []
    for suite in suites:
        result = results.get(suite.name)
        state = record.state(result, inputs.hash(suite))
        details = [f"{result.result} on {result.commit} in {result.seconds} s"] if result else []
        details += [f"seeds {result.seeds}"] if result and suite.batch else []
        details = details or ["never run"]
        details += [] if suite.is_required else ["figures, not required"]
        print(f"{suite.name:{width}}  {state.value:7}  {', '.join(details)}")
        if suite.is_required and state != record.State.CURRENT:
            due.append(suite)
    required = sum(suite.is_required for suite in suites)
    summary = f"{required - len(due)} of {required} required suites are current"
    print(f"{summary}; tests/run --all runs the others" if due else summary, flush=True)
    return not due


def stop_on_signals(commands: Commands) -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        # `nohup` and background jobs of a shell ignore some of them.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda _number, _frame: commands.stop())


def install(root: Path, suites: list[table.Suite], commands: Commands) -> Installation:
    # This may start the runner again, which would forget a signal.
    words = installer(root, suites)
    stop_on_signals(commands)
    return Installation(root, words, commands)


def run_all(root: Path, revision: str) -> bool:
    with release.lock(root):
        checkout = release.check_out(root, revision)
        suites = table.read(checkout)
        due = release.due(root, checkout, suites)
        runner = Runner(root, checkout, suites, is_strict=True, wait_for_packages=lambda: None)
        install(root, due, runner.commands).wait()
        release.run(runner, due)
        print(f"\n== all suites on {git(checkout, 'rev-parse', 'HEAD')[:8]}", flush=True)
        return status(root, checkout)


def needed(root: Path, suites: list[table.Suite]) -> Iterator[table.Suite]:
    """Leaves out the suites whose recorded pass is enough at the time when they would start."""
    for suite in suites:
        if suite.tier == "if-stale" and not release.due(root, root, [suite]):
            print(f"{suite.name} does not run: it has passed on the same inputs", flush=True)
        else:
            yield suite


def run_here(root: Path, names: list[str]) -> bool:
    suites = table.read(root)
    usual = [suite for suite in suites if suite.tier in ("commit", "if-stale")]
    chosen = table.select(suites, names) or usual
    seeds = os.environ.get("SEEDS")
    if seeds and not any(suite.batch for suite in chosen):
        raise table.Refused("SEEDS applies only to campaigns: name one, or unset SEEDS")
    is_strict = os.environ.get("CI", "").lower() not in ("", "0", "false")
    commands = Commands()
    installation = install(root, chosen, commands)
    runner = Runner(root, root, suites, is_strict, installation.wait, seeds, commands)
    due = chosen if names else needed(root, chosen)
    failed = [suite.name for suite in due if not runner.run(suite, sys.stdout.buffer)]
    if not names:
        print("\n== all suites", flush=True)
        status(root, root)
    if failed:
        print(f"FAILED: {' '.join(failed)}")
    elif runner.incomplete:
        print(f"no check failed, but some did not run in: {' '.join(runner.incomplete)}")
    else:
        print("these checks passed")
    return not failed


def main() -> int:
    options, root = arguments(), Path(__file__).resolve().parents[2]
    try:
        if options.status:
            # Python ignores this signal, and would print a traceback after `| head`.
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            return 0 if status(root, root) else 1
        if options.all is not None:
            return 0 if run_all(root, options.all) else 1
        return 0 if run_here(root, options.suites) else 1
    except table.Refused as why:
        print(f"tests/run: {why}", file=sys.stderr)
        return 2
    except (Stopped, KeyboardInterrupt):
        print("tests/run: stopped; the results of finished suites are recorded", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
