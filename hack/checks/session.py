"""Runs a part from its preparation to its summary. The working directory is the checkout."""
import math
import os
import pathlib
import signal
import sys
import time
from collections.abc import Callable

from . import plan, schedule
from .step import Result, Step

LOGS = pathlib.Path("build/check")
ROOT_PATH = ":/usr/sbin:/sbin"  # Debian puts these only on root's PATH
SKIPS_FAIL = os.environ.get("CI", "").lower() not in ("", "0", "false")


def set_environment() -> None:
    os.environ["PATH"] += ROOT_PATH
    os.environ["VARIANT"] = "release"
    # kubectl, helm and the registry have small heaps, and by default spend much of their time collecting them.
    os.environ.setdefault("GOGC", "400")
    os.environ.update(CC_VECTORS_LOG=os.path.abspath(plan.VECTORS), CC_OBSERVED_LOG=os.path.abspath(plan.OBSERVED))


def run(preparation: list[Step], steps: list[Step], logs: pathlib.Path, seconds: float = math.inf) -> list[Result]:
    end = time.monotonic() + seconds
    logs.mkdir(parents=True, exist_ok=True)
    set_environment()
    results = schedule.run(preparation, logs)
    if any(result.failed for result in results):
        print("No test was run, because the preparation failed.")
        return results
    return results + schedule.run(steps, logs, end)


def exit_with(main: Callable[[list[str]], bool], program: str) -> None:
    """Runs main, and exits with its result. SIGTERM and SIGHUP interrupt it as Ctrl-C does, so that the steps stop
    their servers."""
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        sys.exit(0 if main(sys.argv[1:]) else 1)
    except KeyboardInterrupt:
        sys.exit(f"{program}: interrupted")
