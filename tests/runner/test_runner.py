"""Runs the real `tests/run` in a small repository with three crates."""

import os
import re
import select
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from . import record, table
from .inputs import Inputs, git

ROOT = Path(__file__).resolve().parents[2]

#: `top` depends on `low`, and `low/nested` on nothing.
FILES = {
    ".gitignore": "target/\n",
    "Cargo.toml": '[workspace]\nmembers = ["low", "low/nested", "top"]\n',
    "low/Cargo.toml": '[package]\nname = "low"\n',
    "low/lib.rs": "",
    "low/nested/Cargo.toml": '[package]\nname = "nested"\n',
    "low/nested/lib.rs": "",
    "top/Cargo.toml": '[package]\nname = "top"\n[dependencies]\nlow.workspace = true\n',
    "top/README.md": "",
}


def row(name: str, command: str = "true", more: str = 'crates = ["top"]') -> str:
    command = f'echo {name} ${{SEEDS:-}} >>"$CALLS"; {command}'
    return f"[[suite]]\nname = '{name}'\nabout = ''\nminutes = 0\ncommand = '{command}'\n{more}\n"


class Runs(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.scratch / "repository"
        shutil.copytree(ROOT / "tests/runner", self.root / "tests/runner")
        shutil.copy(ROOT / "tests/run", self.root / "tests")
        git(self.root, "init", "--quiet")
        self.environment = {"PATH": os.environ["PATH"], "CALLS": str(self.scratch / "calls")}
        for path, text in FILES.items():
            self.write(path, text)

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def commit(self, *rows: str) -> None:
        if rows:
            self.write(table.TABLE, "".join(rows))
        git(self.root, "add", ".")
        git(self.root, "-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "-qmt")

    def expect(self, status: int, *words: str, **variables: str) -> list[str]:
        """Runs the runner. Returns the suites that it has started."""
        calls = self.scratch / "calls"
        calls.write_text("")
        command, environment = [str(self.root / "tests/run"), *words], self.environment | variables
        ran = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(ran.returncode, status, ran.stdout + ran.stderr)
        self.output = ran.stdout
        return calls.read_text().splitlines()

    def test_only_suites_with_changed_inputs_run_again(self) -> None:
        self.commit(row("a"), row("b", more='crates = ["nested"]'))
        self.expect(1, "--status")
        self.assertEqual(self.expect(0, "--all"), ["a", "b"])
        self.write("top/README.md", "a page is no input")
        self.expect(0, "--status")
        for path, suite in [("low/lib.rs", "a"), ("low/nested/new.rs", "b")]:
            self.write(path, "changed")
            self.expect(1, "--status")
            self.commit()
            self.assertEqual(self.expect(0, "--all"), [suite])
            self.expect(0, "--status")
        self.commit(row("a"), row("b", "true true", 'crates = ["nested"]'))
        self.assertEqual(self.expect(0, "--all"), ["b"])

    def test_tests_of_other_suites_are_inputs_only_if_they_share_code(self) -> None:
        test = "#[test]\nfn one() {}\n"
        self.write("top/tests/own.rs", test)
        self.commit(row("a", more='crates = ["top"]\ntests_in = ["top/tests/own"]'))
        self.expect(0, "a")
        self.write("low/tests/other.rs", test)
        self.expect(0, "--status")
        shared = ["pub(super) fn f() {}", "impl<T> Drop\nfor X<T> {}", "mod x;", "fn main() {}"]
        changes = [("low/tests/other.rs", it) for it in shared]
        for path, more in [*changes, ("top/tests/own.rs", "//"), ("low/lib.rs", "")]:
            self.write(path, test + more)
            self.expect(1, "--status")
            self.expect(0, "a")

    def test_a_suite_fails_if_it_runs_a_test_that_is_no_input(self) -> None:
        self.write("Cargo.toml", '[workspace]\nmembers = ["tests"]\n')
        self.write("tests/Cargo.toml", '[package]\nname = "tests"\n')
        for name in ["own", "other"]:
            self.write(f"tests/tests/it/{name}.rs", "#[test]\nfn one() {}\n")
        more = 'crates = ["*"]\ntests_in = ["tests/tests/it/own"]'
        result = 'echo "  PASS [1s] (1/1) tests::it $MODULE::long::one"'
        self.commit(row("a", result, more))
        self.expect(0, "a", MODULE="own")
        self.expect(1, "a", MODULE="other")

    def test_unit_tests_are_inputs_only_of_suites_that_name_their_crate(self) -> None:
        self.write("low/lib.rs", "mod rule;\n#[cfg(test)]\npub(crate) mod model;\nmod models;\n")
        self.write("low/rule.rs", "//! A rule.\n#[cfg(test)]\n#[cfg(unix)]\nmod simulation;\n")
        self.commit(row("a"), row("b", more='crates = ["low"]'), row("c", more='crates = ["*"]'))
        self.expect(0, "--all")
        only_tests = ["model.rs", "rule/simulation/disk.rs"]
        for path in [*only_tests, "model/sample.conf", "models.rs", "simulation.rs"]:
            self.write(f"low/{path}", "pub fn f() {}")
            self.commit()
            stale = ["b", "c"] if path in only_tests else ["a", "b", "c"]
            self.assertCountEqual(self.expect(0, "--all"), stale, path)

    def test_a_suite_fails_if_it_runs_unit_tests_of_a_dependency(self) -> None:
        self.commit(row("a", 'echo "  PASS [   0.1s] ( 1/12) $BINARY rule::tests::one"'))
        for binary, status in [("top", 0), ("low::api", 0), ("low", 1), ("low::bin/tool", 1)]:
            self.expect(status, "a", BINARY=binary)

    def test_status_ends_quietly_if_its_reader_has_gone(self) -> None:
        self.commit(row("a"))
        reader, writer = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, writer)
        command = [str(self.root / "tests/run"), "--status"]
        ran = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, timeout=120)
        self.assertEqual((ran.returncode, ran.stderr), (-signal.SIGPIPE, b""))

    def test_all_tests_the_commit_and_not_the_working_tree(self) -> None:
        self.commit(row("a", "test ! -s low/lib.rs"))
        self.write("low/lib.rs", "broken")
        self.expect(0, "--all")
        self.assertIn(f"== all suites on {git(self.root, 'rev-parse', 'HEAD')[:8]}\n", self.output)
        self.expect(1, "--status")
        self.expect(1, "a")

    def test_a_failure_stays_and_runs_first(self) -> None:
        self.commit(row("a"), row("b", "test -s low/lib.rs"))
        self.expect(1, "--all")
        self.expect(1, "--status")
        self.write("low/lib.rs", "repaired")
        self.commit()
        self.assertEqual(self.expect(0, "--all"), ["b", "a"])

    def test_a_skip_is_never_a_pass(self) -> None:
        self.commit(row("a", "echo SKIPPED: no root"))
        self.expect(0, "a")
        self.assertEqual(record.read(self.root), {})
        self.expect(1, "a", CI="true")
        self.expect(1, "--all")

    def test_the_last_line_names_a_suite_with_a_skip(self) -> None:
        self.commit(row("a", "echo SKIPPED: no root"), row("b"))
        self.expect(0, "a", "b")
        self.assertTrue(self.output.endswith("some did not run in: a\n"), self.output)

    def test_a_skip_does_not_hide_a_failure(self) -> None:
        self.commit(row("a", 'test -z "${FAIL:-}" || { echo SKIPPED; false; }'))
        self.expect(0, "a")
        self.expect(1, "a", FAIL="1")
        self.expect(1, "--status")

    def test_a_merge_of_the_record_does_not_hide_a_failure(self) -> None:
        self.commit(row("a", 'test -z "${FAIL:-}"'))
        self.expect(0, "a")
        passed = (self.root / record.RECORD).read_text()
        self.expect(1, "a", FAIL="1")
        failed = (self.root / record.RECORD).read_text()
        for merged in [passed + failed, failed + passed, passed + failed.rstrip() + " \n"]:
            self.write(record.RECORD, merged)
            self.expect(1, "--status")
        self.expect(0, "a")
        self.expect(0, "--status")

    def test_an_edit_during_the_run_voids_the_result(self) -> None:
        self.commit(row("a", "echo more >>low/lib.rs"))
        self.expect(0, "a")
        self.assertEqual(record.read(self.root), {})

    def test_an_edit_that_is_undone_during_the_run_voids_a_pass_but_no_failure(self) -> None:
        undone = "mv low/lib.rs kept; echo more >low/lib.rs; mv kept low/lib.rs; exit $STATUS"
        self.commit(row("a", undone))
        self.expect(0, "a", STATUS="0")
        self.assertEqual(record.read(self.root), {})
        self.expect(1, "a", STATUS="1")
        self.assertFalse(record.read(self.root)["a"].has_passed)

    def test_a_suite_for_figures_may_change_and_restore_its_inputs(self) -> None:
        more = 'crates = ["top"]\ntier = "figures"'
        self.commit(row("a", "echo mutant >low/lib.rs; : >low/lib.rs", more))
        self.expect(0, "a")
        self.assertTrue(record.read(self.root)["a"].has_passed)

    def test_an_edited_record_counts_as_missing(self) -> None:
        self.commit(row("a", "false"))
        self.expect(1, "a")
        self.write(record.RECORD, (self.root / record.RECORD).read_text().replace("fail", "pass"))
        self.expect(1, "--status")

    def test_a_campaign_continues_with_new_seeds_and_repeats_failed_ones(self) -> None:
        self.commit(row("a", "test $SEEDS != 10..15", "batch = 5"))
        self.assertEqual(self.expect(0, "a"), ["a 0..5"])
        self.assertEqual(self.expect(0, "a", SEEDS="70..80"), ["a 70..80"])
        self.assertEqual(self.expect(0, "a"), ["a 5..10"])
        self.assertEqual(self.expect(1, "a"), ["a 10..15"])
        self.assertEqual(self.expect(1, "--all"), ["a 10..15"])

    def test_a_pass_on_an_earlier_commit_does_not_hide_failed_seeds(self) -> None:
        self.commit(row("a", "test ! -s low/lib.rs -o $SEEDS != 0..5", "batch = 5"))
        self.write("low/lib.rs", "broken")
        self.commit()
        for revision in ["HEAD", "HEAD~", "HEAD"]:
            self.assertEqual(self.expect(1, "--all", revision), ["a 0..5"])

    def test_code_that_has_failed_gets_the_same_seeds_again(self) -> None:
        more = 'batch = 5\ncrates = ["low"]'
        self.commit(row("a", "test ! -s low/lib.rs -o $SEEDS != 0..5", more))
        self.write("low/lib.rs", "broken")
        self.expect(1, "a")
        self.write("low/lib.rs", "")
        self.assertEqual(self.expect(0, "a") + self.expect(0, "a"), ["a 0..5", "a 5..10"])
        self.write("low/lib.rs", "broken")
        self.assertEqual(self.expect(1, "a"), ["a 0..5"])

    def test_a_run_without_a_reader_has_no_result(self) -> None:
        self.commit(row("a", 'printf "x\\nSKIPPED\\n"'))
        reader, writer = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, writer)
        command, environment = [str(self.root / "tests/run"), "a"], self.environment | {"CI": "1"}
        ran = subprocess.run(command, env=environment, stdout=writer, stderr=writer, timeout=120)
        self.assertNotEqual(ran.returncode, 0)
        self.assertEqual(record.read(self.root), {})

    def test_a_failure_on_a_removed_commit_can_be_repaired(self) -> None:
        self.commit(row("a"))
        record.add(self.root, record.Result("a", "failed", "-", "0badc0de", "-", "1", "-"))
        self.expect(0, "--all")

    def test_switches_of_the_caller_do_not_reach_a_suite(self) -> None:
        self.commit(row("a", 'test -z "${CLUSTER_BIN:-}" -a "$CARGO_TERM_COLOR" = never'))
        self.assertEqual(self.expect(0, "a", CLUSTER_BIN="/old", CARGO_TERM_COLOR="always"), ["a"])

    def test_seeds_are_refused_without_a_campaign(self) -> None:
        self.commit(row("a"), row("b", more="batch = 5"))
        self.expect(2, "a", SEEDS="1")
        self.assertEqual(self.expect(0, "a", "b", SEEDS="1"), ["a", "b 1..2"])

    def test_a_stopped_run_resumes(self) -> None:
        pipe = self.scratch / "pipe"
        os.mkfifo(pipe)
        self.commit(row("a"), row("b", f"test ! -p {pipe} || cat {pipe}"))
        command = [str(self.root / "tests/run"), "--all"]
        with subprocess.Popen(command, env=self.environment, stdout=subprocess.DEVNULL) as running:
            # The pipe opens when the second suite runs.
            with pipe.open("w"):
                self.expect(2, "--all")
                running.send_signal(signal.SIGTERM)
                self.assertEqual(running.wait(60), 130)
        pipe.unlink()
        self.assertEqual(self.expect(0, "--all"), ["b"])

    def with_apt_get(self, script: str) -> None:
        """A container tree without packages, in which `apt-get install` runs this script."""
        programs = {"dpkg": "", "dpkg-query": "", "apt-get": f'[ "$1" = update ] || {script}'}
        for name, text in programs.items():
            (self.scratch / name).write_text(f"#!/bin/sh\n{text}\n")
            (self.scratch / name).chmod(0o755)
        self.environment |= {"PATH": f"{self.scratch}:{os.environ['PATH']}", "CLUSTER_SYSTEM": "1"}
        self.write(table.TABLE, row("a", more='crates = ["top"]\npackages = ["corosync"]'))

    def test_a_suite_runs_only_after_its_packages_are_installed(self) -> None:
        self.with_apt_get("exit 100")
        self.commit()
        self.assertEqual(self.expect(2, "a") + self.expect(2, "--all"), [])
        self.with_apt_get('echo installed >>"$CALLS"')
        self.assertEqual(self.expect(0, "a"), ["installed", "a"])

    def test_a_stopped_run_ends_its_installation(self) -> None:
        pipe = self.scratch / "pipe"
        os.mkfifo(pipe)
        # Like the real one, it starts dpkg in a new session unless it has this option.
        self.with_apt_get(f"case $* in *Use-Pty=0*) cat {pipe} ;; *) setsid cat {pipe} ;; esac")
        self.commit()
        for selection in ["a", "--all"]:
            command = [str(self.root / "tests/run"), selection]
            with subprocess.Popen(command, env=self.environment, stderr=subprocess.DEVNULL) as run:
                # The pipe opens when the installation runs.
                with pipe.open("w") as writer:
                    run.send_signal(signal.SIGTERM)
                    self.assertEqual(run.wait(60), 130)
                    without_reader = select.poll()
                    without_reader.register(writer, select.POLLERR)
                    self.assertTrue(without_reader.poll(60_000), "apt-get still runs")

    def test_a_run_for_a_commit_relies_only_on_a_current_pass(self) -> None:
        conditional = row("b", 'test -z "${FAIL:-}"', "tier = 'if-stale'\ncrates = ['top']")
        always = row("a", 'printf "${EDIT:-}" >>low/lib.rs', "tier = 'commit'")
        self.commit(always, conditional, row("c"))
        self.assertEqual(self.expect(0), ["a", "b"])
        self.assertEqual(self.expect(0), ["a"])
        self.assertEqual(self.expect(1, EDIT="changed", FAIL="1"), ["a", "b"])
        self.assertEqual(self.expect(0), ["a", "b"])
        self.assertEqual(self.expect(0, "b"), ["b"])

    def test_a_pattern_selects_new_files_but_not_the_record(self) -> None:
        self.commit(row("a", more="files = ['*']"), row("b", more="files = ['*lint.toml']"))
        self.expect(0, "a", "b")
        self.expect(0, "--status")
        for path, stale in [(".flake8", ["a"]), ("top/.lint.toml", ["a", "b"])]:
            self.write(path, "new")
            self.commit()
            self.assertEqual(sorted(self.expect(0, "--all")), stale)

    def test_figures_are_not_required(self) -> None:
        self.commit(row("a", "false", "tier = 'figures'"))
        self.assertEqual(self.expect(0, "--all"), [])

    def test_mistakes_are_refused(self) -> None:
        for more in ["crates = ['none']", "files = ['none']", "lane = 'none'", "none = 1"]:
            self.commit(row("a", more=more))
            self.expect(2, "--status")
        self.commit("suite = []")
        self.expect(2, "--status")
        self.commit(row("a"))
        self.expect(2, "none")
        self.expect(2, "--all", "none")
        self.write("top/Cargo.toml", "[")
        self.expect(2, "--status")


class Mutants(unittest.TestCase):
    def refusal(self, reasons: str, glob: str = "tests/mutants") -> str:
        """Runs `tests/mutants` with a mistake, which it must refuse before it builds its tool."""
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "tests").mkdir()
        (root / "tests/mutants.txt").write_text(reasons)
        script = shutil.copy(ROOT / "tests/mutants", root / "tests")
        ran = subprocess.run([script, "a", "all()", glob], capture_output=True, text=True)
        self.assertEqual(ran.returncode, 2, ran.stderr)
        return ran.stderr

    def test_a_reason_cannot_excuse_all_mutants(self) -> None:
        for line in ["replace & with | in f  # why", ".*  # why", "f(  # why", "without a reason"]:
            self.assertIn(line, self.refusal(f"  # a comment\n \n{line}\n"))

    def test_each_part_of_a_glob_selects_a_file(self) -> None:
        self.assertIn("correct the glob", self.refusal("", "tests/{mutants,renamed}"))


class Project(unittest.TestCase):
    def test_the_manual_has_the_table(self) -> None:
        page = ROOT / "docs/tests.md"
        text, rows = page.read_text(), table.markdown(table.read(ROOT))
        wanted, count = re.subn(r"\| suite \|.*\n(\|.*\n)+", lambda _: rows, text)
        if "REGENERATE" in os.environ:
            page.write_text(wanted)
        self.assertEqual((count, page.read_text()), (1, wanted), "run tests/regenerate")

    def test_every_script_belongs_to_a_suite(self) -> None:
        suites = table.read(ROOT)
        commands = " ".join(suite.build + suite.command for suite in suites)
        scripts = [it for it in ROOT.glob("tests/*") if it.is_file() and os.access(it, os.X_OK)]
        commands += "".join((ROOT / "tests" / it).read_text() for it in ["commit", "libraries"])
        helpers = {"former", "regenerate", "run", "system"}
        unused = {it.name for it in scripts if f"tests/{it.name}" not in commands} - helpers
        self.assertEqual(unused, set())

    def test_every_suite_has_inputs(self) -> None:
        inputs = Inputs(ROOT)
        for suite in table.read(ROOT):
            self.assertTrue(any(it.endswith(".rs") for it in inputs.files(suite)), suite.name)

    def test_the_script_of_a_suite_is_among_its_inputs(self) -> None:
        inputs = Inputs(ROOT)
        for suite in table.read(ROOT):
            scripts = re.findall(r"\b(?:packaging|tests)/[\w-]+", suite.command)
            self.assertEqual(set(scripts) - set(inputs.files(suite)), set(), suite.name)

    def test_the_crates_that_commit_leaves_out_are_those_of_libraries(self) -> None:
        (excluded,) = re.findall(r"for crate in ([^;]*)", (ROOT / "tests/commit").read_text())
        for suite in table.select(table.read(ROOT), ["commit", "libraries"]):
            self.assertIn(f"package(/^({excluded.replace(' ', '|')})$/)", suite.tests)

    def test_the_file_that_the_world_borrows_is_an_input_of_its_suites(self) -> None:
        inputs = Inputs(ROOT)
        for suite in table.read(ROOT):
            if "package(world)" in suite.tests:
                files = inputs.files(suite)
                self.assertIn("managers/files/src/simulation/voters.rs", files, suite.name)

    def test_shipped_crates_leave_out_the_simulators(self) -> None:
        storage = next(suite for suite in table.read(ROOT) if suite.name == "storage")
        files = Inputs(ROOT).files(storage)
        self.assertIn("managers/fence/src/lib.rs", files)
        self.assertNotIn("tests/simulator/src/lib.rs", files)
