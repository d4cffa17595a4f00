"""Runs a part from its preparation to its summary. The working directory is the checkout."""
import contextlib
import os
import pathlib
import signal
import sys
from collections.abc import Callable

from . import records, schedule
from .step import Result, Step

ROOT_PATH = ":/usr/sbin:/sbin"  # Debian puts these only on root's PATH
SKIPS_FAIL = os.environ.get("CI", "").lower() not in ("", "0", "false")


def set_environment() -> None:
    os.environ["PATH"] += ROOT_PATH
    os.environ["VARIANT"] = "release"
    # kubectl, helm and the registry have small heaps, and by default spend much of their time collecting them.
    os.environ.setdefault("GOGC", "400")


def run(preparation: list[Step], steps: list[Step], logs: pathlib.Path, code: str = "") -> list[Result]:
    """Records each result at once, as one for that code."""
    logs.mkdir(parents=True, exist_ok=True)
    set_environment()
    results: list[Result] = []
    for stage in (preparation, steps):
        if any(result.failed for result in results):
            print("No test was run, because the preparation failed.")
            break
        with contextlib.closing(schedule.run(stage, logs)) as ended:
            for result in ended:
                records.save(result, logs, code)
                results.append(result)
    return results


def exit_with(main: Callable[[list[str]], bool], program: str) -> None:
    """Runs main, and exits with its result. SIGTERM and SIGHUP interrupt it as Ctrl-C does, so that the steps stop
    their servers."""
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        has_passed = main(sys.argv[1:])
        sys.stdout.flush()
        sys.exit(0 if has_passed else 1)
    except BrokenPipeError:  # as in `test/run --list | head`
        os._exit(128 + signal.SIGPIPE)
    except KeyboardInterrupt:
        sys.exit(f"{program}: interrupted")
