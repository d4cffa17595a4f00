#!/usr/bin/env python3
"""Compares the working tree's public interfaces with those of each release since 0.7.0; see docs/reference/upgrade.md#compatibility.
Additions pass. So do changes of names that the release's user docs do not show, or that the changelog names since then.
Words on the command line choose interfaces.

The comparison does not cover the patterns and CEL rules of schemas, the chart's defaults, whether a template still uses a
value, whether a flag takes a value and which, or Python's type annotations. Routes and the plugin's output are public too,
but only their own tests check them."""
import collections
import pathlib
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import flags
import mentions
import names
import python_api
import releases
import schemas
from case_runner import Results, Skipped, choose

OLDEST = "0.7.0"


class Interface(NamedTuple):
    read: Callable[[Path], Any]  # from a tree
    breaks: Callable[[Any, Any], Iterable[mentions.Break]]  # between two readings
    patterns: Callable[[str], list[str]]  # that all match a text which mentions this name


INTERFACES = {
    "python": Interface(python_api.read, python_api.breaks, python_api.patterns),
    "flags": Interface(flags.read, names.breaks, flags.patterns),
    "chart_values": Interface(schemas.read_chart, schemas.breaks, schemas.chart_patterns),
    "crd_fields": Interface(schemas.read_crds, schemas.breaks, schemas.crd_patterns),
    "make_targets": Interface(names.read_targets, names.breaks, names.target_patterns),
    "variables": Interface(names.read_variables, names.variable_breaks, names.variable_patterns),
    "metrics_and_events": Interface(names.read_observability, names.breaks, names.observability_patterns),
}


class Broken(Exception):
    """Its message has a line for each incompatible change that the changelog does not name."""


def check(interface: str, released: dict[str, Path], tree: Path) -> None:
    require_tools(interface)
    read, breaks, patterns = INTERFACES[interface]
    versions_by_break, compared, new = collections.defaultdict(list), set(), read(tree)
    for version, release in released.items():
        compared.update(old := read(release))
        pages, announced = mentions.user_docs(release), mentions.changelog_code(tree, since=version)
        for name, change, argument in breaks(old, new):
            wanted = patterns(name) + ([mentions.word(argument)] if argument else [])
            if any(mentions.has_all(page, wanted) for page in pages) and not mentions.has_all(announced, wanted):
                versions_by_break[f"{name}: {change}"].append(version)
    assert compared, "the releases have no such names"
    if versions_by_break:
        raise Broken("".join(f"\n{text} (released in {', '.join(versions)})" for text, versions in sorted(versions_by_break.items())))


def require_tools(interface: str) -> None:
    if interface == "flags" and not shutil.which("clang-22"):
        raise Skipped("clang-22 is not installed; run hack/deps lint")


def main() -> int:
    chosen, results = choose(INTERFACES), Results()
    with tempfile.TemporaryDirectory(prefix="cocoon-releases-") as directory:
        released = {}
        for version in releases.versions(since=OLDEST):
            try:
                released[version] = releases.export(version, Path(directory, version), ":!test", ":!docs/contract")
            except releases.NotInHistory as error:
                results.skip(f"the interfaces of {version}", Skipped(error))
        for interface in chosen if released else ():
            results.run(check, interface, released, releases.REPO, name=interface)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
