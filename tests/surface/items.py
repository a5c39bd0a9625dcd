"""Lists the items that other projects can name, from the JSON output of rustdoc."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]


@dataclass(frozen=True)
class Item:
    kind: str
    #: Whether a new field or variant would break programs.
    is_frozen: bool = False


def is_hidden(item: Json) -> bool:
    return any("doc(hidden)" in str(attribute) for attribute in item["attrs"])


class Workspace:
    """A directory with one file `CRATE.json` for each crate."""

    def __init__(self, directory: Path) -> None:
        self.crates: dict[str, Json] = {
            file.stem: json.loads(file.read_text()) for file in sorted(directory.glob("*.json"))
        }
        self._definitions = {
            tuple(path["path"]) + (path["kind"],): (name, crate["index"][key])
            for name, crate in self.crates.items()
            for key, path in crate["paths"].items()
            if path["crate_id"] == 0 and key in crate["index"]
        }

    def items(self, crate: str) -> dict[str, Item]:
        """The public items by their path, except those in a hidden module `internal`."""
        root = self.crates[crate]["index"][str(self.crates[crate]["root"])]
        return dict(self._members(crate, root, crate))

    def modules(self, crate: str) -> dict[str, Json]:
        """The modules of a crate, by the path of their definition."""
        return {
            "::".join(key[:-1]): item
            for key, (owner, item) in self._definitions.items()
            if owner == crate and key[-1] == "module"
        }

    def reexports(self, crate: str, module: Json) -> set[str]:
        """The names that a module re-exports from other crates of the workspace."""
        children = self._children(crate, module["inner"]["module"]["items"])
        uses = [it["inner"]["use"] for it in children if "use" in it["inner"]]
        return {it["name"] for it in uses if (to := self._find(crate, it["id"])) and to[0] != crate}

    def _find(self, crate: str, key: int | None) -> tuple[str, Json] | None:
        """Resolves an id, also into another crate of the workspace."""
        path = self.crates[crate]["paths"].get(str(key))
        if path and path["crate_id"] != 0:
            return self._definitions.get(tuple(path["path"]) + (path["kind"],))
        item = self.crates[crate]["index"].get(str(key))
        return (crate, item) if item else None

    def _children(self, crate: str, keys: list[int | None]) -> list[Json]:
        return [found[1] for key in keys if (found := self._find(crate, key))]

    def _named(self, crate: str, item: Json, path: str) -> Iterator[tuple[str, Item]]:
        [(kind, inner)] = item["inner"].items()
        if kind == "module" and path.endswith("::internal") and is_hidden(item):
            return
        is_frozen = kind == "enum"
        if kind == "struct":
            fields = self._children(crate, field_keys(inner["kind"]))
            is_frozen = all(field["visibility"] == "public" for field in fields)
        yield path, Item(kind, is_frozen and "non_exhaustive" not in item["attrs"])
        yield from self._members(crate, item, path)

    def _members(self, crate: str, item: Json, path: str) -> Iterator[tuple[str, Item]]:
        [(kind, inner)] = item["inner"].items()
        keys: list[int | None] = []
        if kind in ("module", "trait"):
            keys = inner["items"]
        elif kind in ("struct", "variant"):
            keys = field_keys(inner["kind"])
        elif kind == "enum":
            keys = inner["variants"]
        if kind in ("struct", "enum"):
            blocks = [block["inner"]["impl"] for block in self._children(crate, inner["impls"])]
            keys = keys + [key for block in blocks if not block["trait"] for key in block["items"]]
        for child in self._children(crate, keys):
            # Members of these kinds have the visibility of their parent.
            inherits = child["visibility"] == "default" and kind in ("enum", "variant", "trait")
            if child["visibility"] != "public" and not inherits:
                continue
            if "use" in child["inner"]:
                yield from self._imported(crate, child["inner"]["use"], path)
            elif child["name"]:
                yield from self._named(crate, child, f"{path}::{child['name']}")

    def _imported(self, crate: str, use: Json, path: str) -> Iterator[tuple[str, Item]]:
        target = self._find(crate, use["id"])
        if target is None:
            yield f"{path}::{use['name']}", Item("use")
        elif use["is_glob"]:
            yield from self._members(*target, path)
        else:
            yield from self._named(*target, f"{path}::{use['name']}")


def field_keys(shape: str | Json) -> list[int | None]:
    if isinstance(shape, str):
        return []
    [fields] = shape.values()
    return list(fields["fields"] if isinstance(fields, dict) else fields)
