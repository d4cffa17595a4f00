"""kubectl cocoon diff"""
import argparse
import json

from .. import _sandbox
from .running import parser_for, run


def _parser() -> argparse.ArgumentParser:
    parser = parser_for("diff", "Lists the paths that were added (A), changed (C) or deleted (D) in a sandbox since its "
                                "image. Root in the guest can hide a change.", "10m")
    add = parser.add_argument
    add("sandbox", metavar="NAME", help="as `kubectl cocoon list` shows it")
    add("path", metavar="PATH", nargs="?", default="/", help="list only the changes at or below this absolute path, and of links in it")
    add("-o", "--output", choices=["json"], help="print a list of objects with kind and path")
    add("--limit", default="32Mi", metavar="QUANTITY", help="the most that the guest may send (default 32Mi)")
    return parser


def _diff(options: argparse.Namespace) -> None:
    with _sandbox.attach(options.sandbox, namespace=options.namespace, timeout=options.timeout) as box:
        changes = box.changes(options.path, limit=options.limit, timeout=options.timeout)
    if options.output:
        print(json.dumps([{"kind": change.kind, "path": change.path} for change in changes], indent=4))
        return
    for change in changes:
        # A quoted path cannot be mistaken for a plain one, which begins with a slash.
        print(change.kind[0].upper(), change.path if change.path.isprintable() else ascii(change.path))


def main() -> int:
    return run(_parser(), _diff)
