"""kubectl cocoon export"""
import argparse
import shlex
import sys

from .. import _sandbox
from .running import parser_for, run


def _parser() -> argparse.ArgumentParser:
    parser = parser_for("export", "Writes a sandbox's files as an image archive, and prints the image's name. It leaves "
                                  "out mounts, the variables from Secrets and the CA for credentials.", "1h")
    add = parser.add_argument
    add("sandbox", metavar="NAME", help="as `kubectl cocoon list` shows it")
    add("file", metavar="FILE", help="the archive, such as image.tar")
    add("-t", "--tag", metavar="IMAGE[:TAG]", help="the image's name (default NAME:latest)")
    add("--limit", default="64Gi", metavar="QUANTITY", help="the most that the files may take, sparse ones in full (default 64Gi)")
    return parser


def _export(options: argparse.Namespace) -> None:
    if options.file == "-":
        raise ValueError("the archive cannot be written to a pipe; name a file, such as image.tar")
    with _sandbox.attach(options.sandbox, namespace=options.namespace, timeout=options.timeout) as box:
        print(box.export(options.file, name=options.tag, limit=options.limit, timeout=options.timeout))
    file = shlex.quote(options.file)
    print(f"To use it, run: docker load -i {file}, or: kubectl cocoon image load {file}", file=sys.stderr)


def main() -> int:
    return run(_parser(), _export)
