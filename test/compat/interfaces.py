#!/usr/bin/env python3
"""Compares the working tree's public interfaces with those of every release; see docs/reference/compatibility.md.
Additions pass. Words on the command line choose interfaces."""
import collections
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import c_headers
import flags
import names
import python_api
import releases
import schemas
from clang_ast import CompileError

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


def check(interface: str, released: dict[str, Path], tree: Path) -> bool:
    read, breaks = INTERFACES[interface]
    versions_by_break, compared = collections.defaultdict(list), set()
    try:
        new = read(tree)
        for version, release in released.items():
            compared.update(old := read(release))
            for text in breaks(old, new):
                versions_by_break[text].append(version)
    except CompileError as error:
        print(f"FAIL {interface}\n{error}")
        return False
    is_kept = bool(compared) and not versions_by_break
    print(f"{'ok  ' if is_kept else 'FAIL'} {interface} ({len(compared)} released names)")
    for text, versions in sorted(versions_by_break.items()):
        print(f"     {text} (released in {', '.join(versions)})")
    return is_kept


def available(chosen: Iterable[str]) -> Iterable[str]:
    for interface in chosen:
        if interface in NEED_CLANG and not shutil.which("clang"):
            print(f"skipped: {interface}: clang is not installed; run hack/deps lint")
        else:
            yield interface


def compare(chosen: Iterable[str], released: dict[str, Path], tree: Path) -> int:
    """Prints the results, and returns the exit status."""
    results = [check(interface, released, tree) for interface in available(chosen)]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


def main() -> int:
    if unknown := set(sys.argv[1:]) - set(INTERFACES):
        sys.exit(f"no such interface: {', '.join(sorted(unknown))}; choose from {', '.join(INTERFACES)}")
    with tempfile.TemporaryDirectory(prefix="cocoon-releases-") as directory:
        released = {}
        for version in releases.versions():
            try:
                released[version] = releases.export(version, Path(directory, version), ":!test", ":!docs/contract")
            except releases.NotInHistory as error:
                print(f"skipped: the interfaces of {version}: {error}")
        return compare((sys.argv[1:] or INTERFACES) if released else (), released, releases.REPO)


if __name__ == "__main__":
    sys.exit(main())
