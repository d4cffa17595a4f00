"""A step is a shell command that passes if it exits with 0. These lines of its output have a meaning:

    N passed, N failed    the last such line counts its tests; without one, the step is one test
    skipped: WHAT         this machine, user or checkout cannot run it; in CI that is a failure
    left out: WHAT        on purpose, since a longer check has it or nothing has changed
"""
import dataclasses
import os
import re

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


@dataclasses.dataclass
class Result:
    name: str
    passed: int = 0
    failed: int = 0
    seconds: float = 0
    cpu_seconds: float = 0
    skipped: list[str] = dataclasses.field(default_factory=list)
    left_out: list[str] = dataclasses.field(default_factory=list)
    excerpt: list[str] = dataclasses.field(default_factory=list)  # of a failure's output


def result_of(name: str, status: int, output: str) -> Result:
    result = Result(name, skipped=re.findall(r"^ *(?:[\w-]+: )?skipped: (.*)", output, re.M),
                    left_out=re.findall(r"^left out: (.*)", output, re.M))
    if totals := re.findall(r"(\d+) passed, (\d+) failed", output):
        result.passed, result.failed = map(int, totals[-1])
    elif status == 0 and not result.skipped and not result.left_out:
        result.passed = 1
    has_tested_nothing = not (result.passed or result.skipped or result.left_out)
    if status != 0 or has_tested_nothing:
        result.failed = max(result.failed, 1)
    if result.failed:
        lines = output.splitlines()
        signs = [line for line in lines if SIGNS_OF_FAILURE.search(line)]
        result.excerpt = [f"exit status {status}", *(line[:600] for line in signs[:20] or lines[-10:])]
    return result
