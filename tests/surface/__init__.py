"""Finds public items that a crate must not offer. `tests/semver` runs it."""
