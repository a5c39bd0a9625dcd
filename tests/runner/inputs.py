"""The hash of the files that can change the result of a suite.

A pass stays valid while this hash is the same. So a change of one manager does not repeat the
campaigns of the ring. The hash covers the files as they are on the disk, committed or not.
"""

import bisect
import dataclasses
import fnmatch
import functools
import hashlib
import os
import re
import subprocess
import tomllib
from pathlib import Path
from typing import Any

from .record import RECORD
from .table import TABLE, Refused, Suite

#: Inputs of every suite.
COMMON = (
    ".cargo/config",
    ".cargo/config.toml",
    ".config/nextest.toml",
    "Cargo.lock",
    "Cargo.toml",
    "rust-toolchain",
    "rust-toolchain.toml",
    "tests/Cargo.toml",
    "tests/build",
    "tests/nextest",
    "tests/system",
)

#: Files that are inputs only for a suite that names them. The row of a suite is hashed separately.
NAMED_ONLY = (
    TABLE,
    "managers/services/tests",
    "quorum/tests",
    "tests/arm64",
    "tests/campaign",
    "tests/checks.sh",
    "tests/commit",
    "tests/debian-13",
    "tests/drivers",
    "tests/fuzz",
    "tests/fuzzer",
    "tests/kernel/src/bin",
    "tests/lab/machines",
    "tests/lab/src/bin/memory-root.rs",
    "tests/lab/src/bin/scale.rs",
    "tests/lab/src/bin/soak.rs",
    "tests/lab/src/bin/storage",
    "tests/lab/src/differential",
    "tests/libraries",
    "tests/macos",
    "tests/memory-root",
    "tests/mutants",
    "tests/mutants.txt",
    "tests/new-project",
    RECORD,
    "tests/race",
    "tests/races",
    "tests/regenerate",
    "tests/runner",
    "tests/scale",
    "tests/semver",
    "tests/soak",
    "tests/src/bin/bench.rs",
    "tests/storage",
    "tests/stores",
    "tests/surface",
    "tests/tests/it/live/arm64.rs",
)

#: Words through which a Rust file can affect code in another one.
SHARES = re.compile(r"\b(pub|macro_rules|no_mangle|fn main|mod \w+;|impl\b[^{;]*\bfor)(?!\w)")

#: The declaration of a module that only the unit tests of its crate contain.
TEST_MODULE = re.compile(rb"\n#\[cfg\(test\)\]\n(?:#\[cfg.*\]\n)*(?:pub\S* )?mod (\w+);")


def git(root: Path, *words: str) -> str:
    """Runs git in a checkout, and returns its output."""
    ran = subprocess.run(["git", "-C", str(root), *words], capture_output=True, text=True)
    if ran.returncode != 0:
        raise Refused(f"git {' '.join(words)}: {ran.stderr.strip()}")
    return ran.stdout.removesuffix("\n")


def owner(path: str, crates: dict[str, str]) -> str:
    """The name of the nearest crate above a file, because crates are nested. Empty without one."""
    while path and path not in crates:
        path = path.rpartition("/")[0]
    return crates.get(path, "")


class Inputs:
    """The files and crates of a checkout, at the time of the construction."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._digests: dict[str, bytes] = {}
        listed = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
        self._files = {path for path in listed.split("\0") if os.path.isfile(f"{root}/{path}")}
        self._sorted = sorted(self._files)
        members = self._manifest(".")["workspace"]["members"]
        manifests = {member: self._manifest(member) for member in members}
        self._crates = {it["package"]["name"]: it for it in manifests.values()}
        names = {member: it["package"]["name"] for member, it in manifests.items()}
        self._shipped = {name for member, name in names.items() if Path(member).parts[0] != "tests"}
        named_only = {path for prefix in NAMED_ONLY for path in self._below(prefix)}
        self._owners = {
            path: owner(path, names)
            for path in self._files
            if not path.endswith(".md") and path not in named_only
        }

    def _below(self, prefix: str) -> list[str]:
        if prefix in self._files:
            return [prefix]
        # `0` is the character after `/`.
        first, end = (bisect.bisect_left(self._sorted, prefix + it) for it in "/0")
        return self._sorted[first:end]

    def _manifest(self, directory: str) -> dict[str, Any]:
        try:
            return tomllib.loads((self._root / directory / "Cargo.toml").read_text())
        except (OSError, ValueError) as why:
            raise Refused(f"{directory}/Cargo.toml: {why}") from why

    def _dependencies(self, crate: str, kinds: list[str]) -> set[str]:
        manifest = self._crates[crate]
        tables = [manifest, *manifest.get("target", {}).values()]
        named = {name for table in tables for kind in kinds for name in table.get(kind, {})}
        return named & self._crates.keys()

    def _closure(self, suite: Suite) -> set[str]:
        """The crates of a suite, with everything that they and their tests depend on."""
        if suite.crates == ["*"]:
            return set(self._crates)
        found = set(suite.crates) - {"shipped"}
        if unknown := found - self._crates.keys():
            raise Refused(f"{TABLE}: {suite.name}: there is no crate {min(unknown)}")
        for crate in list(found):
            found |= self._dependencies(crate, ["dev-dependencies"])
        if "shipped" in suite.crates:
            found |= self._shipped
        waiting = list(found)
        while waiting:
            new = self._dependencies(waiting.pop(), ["dependencies", "build-dependencies"]) - found
            found |= new
            waiting.extend(new)
        return found

    @functools.cached_property
    def _test_files(self) -> set[str]:
        """The files that contain tests, and nothing that another file could use."""
        paths = (it for it in self._owners if re.search(r"./tests(/.*)?\.rs$", it))
        texts = {path: (self._root / path).read_text(errors="replace") for path in paths}
        return {it for it, text in texts.items() if "test]" in text and not SHARES.search(text)}

    @functools.cached_property
    def _unit_tests(self) -> set[str]:
        """The source files that no dependent crate compiles, such as simulations."""
        found = set()
        for path in (it for it in self._owners if it.endswith(".rs")):
            parent = re.sub(r"(/lib|/main)?\.rs$", "", path)
            for name in TEST_MODULE.findall((self._root / path).read_bytes()):
                module = f"{parent}/{name.decode()}"
                found.update(self._below(module) + self._below(f"{module}.rs"))
        # Other crates include some samples.
        return {it for it in found if it.endswith(".rs")}

    def other_tests(self, suite: Suite) -> set[str]:
        """The files with only tests that are no inputs of a suite, because it does not run them."""
        if not suite.tests_in:
            return set()
        others = set(self._test_files)
        for module in suite.tests_in:
            if not (named := self._below(module) + self._below(f"{module}.rs")):
                raise Refused(f"{TABLE}: {suite.name}: there is no module {module}")
            others.difference_update(named)
        return others

    def files(self, suite: Suite) -> list[str]:
        """The inputs of a suite. Pages are among them only if the suite names them."""
        crates = self._closure(suite)
        found = {path for path, crate in self._owners.items() if crate in crates}
        found -= {it for it in found & self._unit_tests if not suite.names(self._owners[it])}
        found -= self.other_tests(suite)
        for prefix in suite.files:
            if "*" in prefix:
                found.update(fnmatch.filter(self._files - {RECORD}, prefix))
            elif named := self._below(prefix):
                found.update(named)
            else:
                raise Refused(f"{TABLE}: {suite.name}: there is no file {prefix}")
        return sorted(found | self._files.intersection(COMMON))

    def times(self, suite: Suite) -> list[int]:
        """When each input last changed. Unlike the hash, this shows an edit that was undone."""
        return [(self._root / path).stat().st_ctime_ns for path in self.files(suite)]

    def _digest(self, path: str) -> bytes:
        if path not in self._digests:
            file = self._root / path
            head = f"{path}\0{file.stat().st_mode & 0o100}\0".encode()
            self._digests[path] = hashlib.sha256(head + file.read_bytes()).digest()
        return self._digests[path]

    def hash(self, suite: Suite) -> str:
        """Covers the files of a suite, and the fields of its row that select what runs."""
        minutes = suite.minutes if suite.batch else 0
        row = dataclasses.replace(suite, about="", minutes=minutes, lane="", packages=[])
        digests = b"".join(map(self._digest, self.files(suite)))
        return hashlib.sha256(repr(row).encode() + digests).hexdigest()[:16]
