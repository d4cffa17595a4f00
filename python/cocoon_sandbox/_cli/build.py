"""kubectl cocoon build"""
import argparse
import os
import sys

from .. import _sandbox
from .running import pair, parser_for, run


def _argument(text: str) -> tuple[str, str | None]:
    """As in Docker, a name alone takes the value of that variable, if it is set."""
    return pair(text) if "=" in text else (text, os.environ.get(text))


def _parser() -> argparse.ArgumentParser:
    parser = parser_for("build", "Runs the steps of a Dockerfile in a guest, and prints the name of the resulting snapshot. "
                                 "Steps that an earlier build has kept are not repeated.", "1h")
    add = parser.add_argument
    add("directory", metavar="DIRECTORY", help="the files that COPY and ADD can take")
    add("-t", "--tag", action="append", default=[], metavar="NAME",
        help="a name for `kubectl cocoon create --snapshot NAME`, which moves to this build; may be repeated")
    add("-f", "--file", metavar="DOCKERFILE", help="default: DIRECTORY/Dockerfile")
    add("--build-arg", action="append", default=[], type=_argument, metavar="NAME[=VALUE]", help="a value for ARG; may be repeated")
    add("--target", metavar="STAGE", help="the stage to build")
    add("--no-cache", "--force", action="store_true", help="run every step again")
    add("--keep-failed", action="store_true", help="keep the guest of a failed step for an hour")
    add("-q", "--quiet", action="store_true", help="print no log")
    add("--cpu", metavar="QUANTITY", help="the CPUs of the build and its sandboxes, such as 4")
    add("--memory", metavar="QUANTITY", help="their memory, such as 8Gi or 8GB")
    add("--storage", metavar="QUANTITY", help="the size of their disks")
    add("--mount", action="append", default=[], type=pair, metavar="PATH=IMAGE", help="they mount that image read-only; may be repeated")
    add("--domain", action="append", metavar="NAME[:PORT]", help="they reach only these names; may be repeated")
    add("--credential", action="append", default=[], type=pair, metavar="DOMAIN=SECRET",
        help="the host adds this Secret's key to the build's HTTPS requests, but not to its sandboxes'; may be repeated")
    add("--pod-label", action="append", default=[], type=pair, metavar="KEY=VALUE", help="a label of their pods; may be repeated")
    add("--command", metavar="SCRIPT", help="start this after the steps, instead of CMD; it keeps running in each sandbox")
    add("--ready", metavar="SCRIPT", help="then repeat this until it succeeds")
    add("--systemd", action="store_true", help="start the image's systemd after the steps, instead of CMD")
    return parser


def _build(options: argparse.Namespace) -> None:
    if options.file == "-":
        raise ValueError("the Dockerfile cannot be read from standard input; name a file, which may be outside the directory")
    snapshot = _sandbox.build(
        options.directory, dockerfile=os.path.abspath(os.path.expanduser(options.file)) if options.file else "Dockerfile",
        name=options.tag, args=dict(options.build_arg), target=options.target, force=options.no_cache,
        keep_failed=options.keep_failed, on_log=len if options.quiet else None, cpu=options.cpu, memory=options.memory,
        storage=options.storage, mounts=dict(options.mount), domains=options.domain,
        credentials=dict(options.credential), pod_labels=dict(options.pod_label),
        command=options.command, ready=options.ready, systemd=options.systemd, timeout=options.timeout,
        namespace=options.namespace)
    print(snapshot)
    if not options.quiet:
        namespace = f" -n {options.namespace}" if options.namespace else ""
        print(f"To start a sandbox from it, run: kubectl cocoon create{namespace} --snapshot {[*options.tag, snapshot][0]}", file=sys.stderr)


def main() -> int:
    return run(_parser(), _build)
