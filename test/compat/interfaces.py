#!/usr/bin/env python3
"""Compares the working tree's public interfaces with those of every release; see docs/reference/compatibility.md.
Additions pass. Words on the command line choose interfaces."""
import collections
import pathlib
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import c_headers
import flags
import names
import python_api
import releases
import schemas
from case_runner import Results, Skipped, choose

# For each interface, what reads it from a tree, and what lists the breaks between two readings.
INTERFACES: dict[str, tuple[Callable[[Path], Any], Callable[[Any, Any], Iterable[str]]]] = {
    "c_headers": (c_headers.read, c_headers.breaks),
    "python": (python_api.read, python_api.breaks),
    "flags": (flags.read, names.breaks),
    "chart_values": (schemas.read_chart, schemas.breaks),
    "crd_fields": (schemas.read_crds, schemas.breaks),
    "make_targets": (names.read_targets, names.breaks),
    "variables": (names.read_variables, names.variable_breaks),
    "metrics_and_events": (names.read_observability, names.breaks),
}
NEED_CLANG = ("c_headers", "flags")


class Broken(Exception):
    """Its message has a line for each incompatible change."""


def check(interface: str, released: dict[str, Path], tree: Path) -> None:
    require_tools(interface)
    read, breaks = INTERFACES[interface]
    versions_by_break, compared, new = collections.defaultdict(list), set(), read(tree)
    for version, release in released.items():
        compared.update(old := read(release))
        for text in breaks(old, new):
            versions_by_break[text].append(version)
    assert compared, "the releases have no such names"
    if versions_by_break:
        raise Broken("".join(f"\n{text} (released in {', '.join(versions)})" for text, versions in sorted(versions_by_break.items())))


def require_tools(interface: str) -> None:
    if interface in NEED_CLANG and not shutil.which("clang"):
        raise Skipped("clang is not installed; run hack/deps lint")


def main() -> int:
    chosen, results = choose(INTERFACES), Results()
    with tempfile.TemporaryDirectory(prefix="cocoon-releases-") as directory:
        released = {}
        for version in releases.versions():
            try:
                released[version] = releases.export(version, Path(directory, version), ":!test", ":!docs/contract")
            except releases.NotInHistory as error:
                results.skip(f"the interfaces of {version}", Skipped(error))
        for interface in chosen if released else ():
            results.run(check, interface, released, releases.REPO, name=interface)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
