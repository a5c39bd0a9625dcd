"""Compares the public items of two releases, in the ways that cargo-semver-checks does not.

    python3 -m tests.surface RELEASED CURRENT OUTPUT

RELEASED and CURRENT are directories with the JSON output of rustdoc. Prints each violation, and
exits with 1 if there is one. The new directory OUTPUT gets the baseline for cargo-semver-checks.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

from .items import Item, Workspace

#: The crates that are offered to other projects, and may grow. All others are closed.
LIBRARIES = ("client", "clusterd", "confdb", "quorum", "totem")

#: Its types are generated from the protocol, so they cannot be marked.
GENERATED = "client::proto::"


def violations(crate: str, released: dict[str, Item], current: dict[str, Item]) -> Iterator[str]:
    for path in outermost(released.keys() - current.keys()):
        yield f"{path} was released, and is missing"
    added = current.keys() - released.keys()
    if crate not in LIBRARIES:
        for path in outermost(added):
            yield f"{path} is new in a closed crate: use pub(crate), or a hidden module `internal`"
    for path in sorted(added) if crate in LIBRARIES else []:
        if current[path].is_frozen and not path.startswith(GENERATED):
            yield f"{path} is a new type that cannot grow: mark it #[non_exhaustive]"


def outermost(paths: set[str]) -> list[str]:
    return sorted(path for path in paths if path.rpartition("::")[0] not in paths)


def compare(released: Workspace, current: Workspace) -> list[str]:
    def items(workspace: Workspace, crate: str) -> dict[str, Item]:
        return workspace.items(crate) if crate in workspace.crates else {}

    crates = sorted(released.crates.keys() | current.crates.keys())
    return [it for c in crates for it in violations(c, items(released, c), items(current, c))]


def write_baseline(released: Workspace, current: Workspace, directory: Path) -> None:
    """Leaves out the items that have moved to another crate, and are re-exported.

    cargo-semver-checks reads one crate at a time, and would report them as missing. `compare`
    follows the re-export.
    """
    directory.mkdir()
    for crate in released.crates.keys() & current.crates.keys():
        index, modules = released.crates[crate]["index"], current.modules(crate)
        for path, module in released.modules(crate).items():
            moved = current.reexports(crate, modules[path]) if path in modules else set()
            keys = module["inner"]["module"]["items"]
            keys[:] = [key for key in keys if index[str(key)]["name"] not in moved]
        (directory / f"{crate}.json").write_text(json.dumps(released.crates[crate]))


if __name__ == "__main__":
    released, current = (Workspace(Path(word)) for word in sys.argv[1:3])
    if not released.crates or not current.crates:
        sys.exit("a directory has no output of rustdoc")
    found = compare(released, current)
    print("\n".join(found) or f"{len(current.crates)} crates offer nothing that they must not")
    write_baseline(released, current, Path(sys.argv[3]))
    sys.exit(1 if found else 0)
