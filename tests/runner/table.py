"""The table of suites, `tests/suites.toml`. Its head describes the fields."""

import tomllib
from dataclasses import dataclass, field
from pathlib import Path

TABLE = "tests/suites.toml"
TIERS = ("commit", "if-stale", "release", "figures")
LANES = ("hosts", "seeds", "alone")


class Refused(Exception):
    """An error of the caller or in a file. The text names the remedy."""


@dataclass(frozen=True)
class Suite:
    name: str
    about: str
    command: str
    minutes: float
    tier: str = "release"
    lane: str = "hosts"
    build: str = ""
    tests: str = ""
    batch: int = 0
    crates: list[str] = field(default_factory=list)
    files: list[str] = field(default_factory=list)
    #: The hash of the inputs covers the files that this selects, and not the field.
    tests_in: list[str] = field(default_factory=list, repr=False)
    packages: list[str] = field(default_factory=list)

    def names(self, crate: str) -> bool:
        """Whether the row names the crate itself, so that its unit tests are inputs."""
        return self.crates == ["*"] or crate in self.crates

    @property
    def is_required(self) -> bool:
        """Whether a release needs a pass. Figures depend on the machine, and gate nothing."""
        return self.tier != "figures"


def read(root: Path) -> list[Suite]:
    """Reads the table of a checkout, and expands its lists of packages."""
    try:
        table = tomllib.loads((root / TABLE).read_text())
        lists = table.get("packages", {})
        for row in table["suite"]:
            names = row.get("packages", [])
            row["packages"] = [one for name in names for one in lists.get(name, [name])]
        suites = [Suite(**row) for row in table["suite"]]
    except (OSError, KeyError, TypeError, tomllib.TOMLDecodeError) as why:
        raise Refused(f"{root / TABLE}: {why}") from why
    if not suites:
        raise Refused(f"{TABLE} has no suite")
    for suite in suites:
        if suite.tier not in TIERS or suite.lane not in LANES:
            raise Refused(f"{TABLE}: {suite.name}: tiers are {TIERS}, and lanes are {LANES}")
        if sum(other.name == suite.name for other in suites) > 1:
            raise Refused(f"{TABLE}: two suites are called {suite.name}")
    return suites


def select(suites: list[Suite], names: list[str]) -> list[Suite]:
    """The suites with these names."""
    known = {suite.name: suite for suite in suites}
    for name in names:
        if name not in known:
            raise Refused(f"there is no suite {name!r}: tests/run --status lists them")
    return [known[name] for name in names]


def markdown(suites: list[Suite]) -> str:
    """The table of docs/tests.md."""
    lines = ["| suite | kind | minutes | what it tests |", "|---|---|---|---|"]
    for suite in suites:
        kind = "campaign" if suite.batch and suite.is_required else suite.tier
        lines.append(f"| `{suite.name}` | {kind} | {suite.minutes:g} | {suite.about} |")
    return "\n".join(lines) + "\n"
