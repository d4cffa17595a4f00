#!/usr/bin/env python3
"""Tests Cocoon with KVM on this machine itself, and ends with a report to attach to an issue. It needs 8 GiB of memory,
and root or sudo.

It runs `make up` with a data directory of its own, and deletes that at the end. Stop your own installation first.
The stage `save` writes a guest to build/hardware/snapshot. Copy that folder to another machine, and run only `resume` there.
ALLOW_EMULATION=1 lets it pass without KVM."""
import os
import pathlib
import signal
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "local")]
import hardware_stages  # noqa: E402
from installation import OUT, Installation  # noqa: E402
from report import Report  # noqa: E402

from case_runner import Results, choose  # noqa: E402


def main():
    stages, results, report = choose(hardware_stages.ALL), Results(), Report()
    here = Installation(report)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for stage in (hardware_stages.device, *stages):
            if not results.run(report.record, stage, here, name=stage.__name__):
                here.print_logs()
                break
    finally:
        results.run(report.record, hardware_stages.delete, here, name="delete")
    status = results.finish()
    OUT.mkdir(parents=True, exist_ok=True)
    for file in filter(None, (OUT / "report.md", os.environ.get("GITHUB_STEP_SUMMARY"))):
        pathlib.Path(file).write_text(report.text())
    print(f"\n{report.text()}\nAttach build/hardware/report.md, which has this report, to an issue.")
    return status


if __name__ == "__main__":
    sys.exit(main())
