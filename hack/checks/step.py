"""A step is a shell command that passes if it exits with 0. These lines of its output have a meaning:

    N passed, N failed    the last such line counts its tests; without one, the step is one test
    skipped: WHAT         this machine, user or checkout cannot run it; in CI that is a failure
    skipped (optional): WHAT    as before, but no failure in CI: it needs an outside program, for example
    left out: WHAT        on purpose, since a longer check has it or nothing has changed
"""
import dataclasses
import os
import pathlib
import re

from . import hang

LOGS = pathlib.Path("build/check")
# Tests on real servers wait more than they work, so each processor takes two.
ALL_SLOTS = 2 * len(os.sched_getaffinity(0))
# For work without deadlines. It runs at the lowest priority, on the processor time that the other steps leave.
BACKGROUND = 0
SIGNS_OF_FAILURE = re.compile(r"^ *(FAIL|not ok|VIOLATION|NOT CAUGHT|MISMATCH)|FAILED|AssertionError|:[FE]:"
                              r"|^[\w.]+(Error|Expired|Disconnected|Mismatch|StateLost):|ERROR: (Address|Leak)|error:")


@dataclasses.dataclass(frozen=True)
class Step:
    name: str
    command: str
    slots: int = 1
    needs: str = ""  # an argument of hack/preflight; if that fails, the step is skipped
    after: tuple[str, ...] = ()  # steps that must have ended, with any result
    outside: tuple[str, ...] = ()  # variables with the paths of outside programs; without one, the step is skipped
    deadline: int = 15 * 60  # seconds, after which it is reported as hung and ended


@dataclasses.dataclass
class Result:
    name: str
    passed: int = 0
    failed: int = 0
    seconds: float = 0
    cpu_seconds: float = 0
    skipped: list[str] = dataclasses.field(default_factory=list)
    optional_skips: list[str] = dataclasses.field(default_factory=list)
    left_out: list[str] = dataclasses.field(default_factory=list)
    excerpt: list[str] = dataclasses.field(default_factory=list)  # of a failure's output


def result_of(name: str, status: int, output: str) -> Result:
    result = Result(name, skipped=re.findall(r"^ *(?:[\w-]+: )?skipped: (.*)", output, re.M),
                    optional_skips=re.findall(r"^skipped \(optional\): (.*)", output, re.M),
                    left_out=re.findall(r"^left out: (.*)", output, re.M))
    has_reasons = result.skipped or result.optional_skips or result.left_out
    if totals := re.findall(r"(\d+) passed, (\d+) failed", output):
        result.passed, result.failed = map(int, totals[-1])
    elif status == 0 and not has_reasons:
        result.passed = 1
    has_tested_nothing = not (result.passed or has_reasons)
    if status != 0 or has_tested_nothing:
        result.failed = max(result.failed, 1)
    if result.failed:
        lines = output.splitlines()
        signs = [line for line in lines if SIGNS_OF_FAILURE.search(line)]
        hung = next((number for number, line in enumerate(lines) if line.startswith(hang.TITLE)), None)
        shown = signs[:20] or lines[-10:] if hung is None else lines[max(hung - 6, 0):hung + 80]
        result.excerpt = [f"exit status {status}", *(line[:600] for line in shown)]
    return result
