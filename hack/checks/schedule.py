"""Runs steps side by side, in their order, as slots become free. It prints a line for each, and the output of one that fails."""
import dataclasses
import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Generator

from .step import ALL_SLOTS, BACKGROUND, Result, Step, result_of

SUPERVISE = pathlib.Path(__file__).with_name("supervise.py")

@functools.cache
def obstacle(need: str) -> str:
    """Why this machine does not meet the need, with the remedy; empty if it does."""
    done = subprocess.run(["hack/preflight", need], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return ""
    return " ".join(re.findall(r"^hack/preflight: (.*)", done.stderr, re.M)) or f"hack/preflight {need} failed"


def missing_programs(variables: tuple[str, ...]) -> str:
    """Returns why the step is skipped, or "" if all the variables are set."""
    missing = [name for name in variables if not os.environ.get(name)]
    return f"set {' and '.join(missing)} to the path of what it needs (docs/internals/testing.md)" if missing else ""


def skip_of(step: Step) -> Result | None:
    if reason := missing_programs(step.outside):
        return Result(step.name, optional_skips=[reason])
    return Result(step.name, skipped=[obstacle(step.needs)]) if step.needs and obstacle(step.needs) else None


def next_step(waiting: list[Step], running: list[Step], slots: int) -> Step | None:
    """One background step runs at a time. No step overtakes one that waits for slots, which would starve."""
    unfinished = {step.name for step in waiting + running}
    ready = [step for step in waiting if unfinished.isdisjoint(step.after)]
    used = sum(step.slots for step in running)
    first = next((step for step in ready if step.slots != BACKGROUND), None)
    if first and used + min(first.slots, slots) <= slots:
        return first
    if any(step.slots == BACKGROUND for step in running):
        return None
    return next((step for step in ready if step.slots == BACKGROUND), None)


@dataclasses.dataclass
class Job:
    step: Step
    process: subprocess.Popen[bytes]
    log: pathlib.Path
    begun: float


def start(step: Step, logs: pathlib.Path) -> Job:
    log, vectors, observed, record = (logs.absolute() / f"{step.name}.{kind}" for kind in ("log", "vectors", "observed", "json"))
    for path in (log, vectors, observed, record):
        path.unlink(missing_ok=True)
    with log.open("ab") as output:
        process = subprocess.Popen([sys.executable, SUPERVISE, "19" if step.slots == BACKGROUND else "0", str(step.deadline),
                                    step.command], stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
                                   env=os.environ | {"CC_VECTORS_LOG": str(vectors), "CC_OBSERVED_LOG": str(observed)})
    return Job(step, process, log, time.monotonic())


def finish(job: Job, status: int, cpu_seconds: float) -> Result:
    job.process.returncode = status
    output = re.sub(r"(?m)^  (CC|AR|JOIN|LINK) .*\n", "", job.log.read_text(errors="replace"))
    result = result_of(job.step.name, status, output)
    result.seconds, result.cpu_seconds = time.monotonic() - job.begun, cpu_seconds
    print(f"{'FAIL' if result.failed else 'ok':5}{result.name:28}{result.passed:6} passed{result.seconds:6.0f} s, "
          f"{cpu_seconds:.0f} s of CPU", flush=True)
    if result.failed:
        print(f"$ {job.step.command}\n{output}", flush=True)
    return result


def run(steps: list[Step], logs: pathlib.Path) -> Generator[Result]:
    """Yields each result as its step ends.
    When it is interrupted or closed, it interrupts the running steps, shows where they were, and waits for them."""
    waiting = []
    for each in steps:
        if skip := skip_of(each):
            yield skip
        else:
            waiting.append(each)
    jobs: dict[int, Job] = {}
    try:
        while waiting or jobs:
            while step := next_step(waiting, [job.step for job in jobs.values()], ALL_SLOTS):
                waiting.remove(step)
                job = start(step, logs)
                jobs[job.process.pid] = job
            pid, status, usage = os.wait4(-1, 0)
            if pid in jobs:
                yield finish(jobs.pop(pid), os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime)
    finally:
        for pid in jobs:
            os.killpg(pid, signal.SIGINT)
        for job in jobs.values():
            print(f"\n=== {job.step.name}: interrupted after {time.monotonic() - job.begun:.0f} s",
                  *job.log.read_text(errors="replace").splitlines()[-20:], sep="\n", flush=True)
        for job in jobs.values():
            job.process.wait()
