"""Runs steps side by side, in their order, as slots become free. Each one's output is printed when it ends."""
import dataclasses
import functools
import math
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

from .step import ALL_SLOTS, BACKGROUND, Result, Step, result_of

SUPERVISE = pathlib.Path(__file__).with_name("supervise.py")
NO_TIME = "it does not fit into the time limit on this machine; make check-long runs it"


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


def pace(steps: list[Step], results: list[Result]) -> float:
    """How many times their usual time the finished steps have taken, and at least 1. Background steps mostly wait."""
    usual = {step.name: step.usual_seconds for step in steps if step.usual_seconds and step.slots != BACKGROUND}
    timed = [result for result in results if result.name in usual and result.seconds]
    return max(sum(result.seconds for result in timed) / sum(usual[result.name] for result in timed), 1) if timed else 1


def deferral_of(step: Step, results: list[Result], usual_seconds_left: float) -> Result | None:
    if step.is_deferrable and step.usual_seconds > usual_seconds_left:
        return Result(step.name, left_out=[NO_TIME])
    if any(result.name in step.after and NO_TIME in result.left_out for result in results):
        return Result(step.name, left_out=[NO_TIME])
    return None


@dataclasses.dataclass
class Job:
    step: Step
    process: subprocess.Popen[bytes]
    log: pathlib.Path
    begun: float


def start(step: Step, logs: pathlib.Path) -> Job:
    log = logs / f"{step.name}.log"
    print(f"... {step.name}: {step.command}", flush=True)
    log.unlink(missing_ok=True)
    with log.open("ab") as output:
        process = subprocess.Popen([sys.executable, SUPERVISE, "19" if step.slots == BACKGROUND else "0", str(step.deadline),
                                    step.command], stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
    return Job(step, process, log, time.monotonic())


def finish(job: Job, status: int, cpu_seconds: float) -> Result:
    job.process.returncode = status
    output = re.sub(r"(?m)^  (CC|AR|JOIN|LINK) .*\n", "", job.log.read_text(errors="replace"))
    result = result_of(job.step.name, status, output)
    result.seconds, result.cpu_seconds = time.monotonic() - job.begun, cpu_seconds
    verdict = ": FAILED" if result.failed else ""
    print(f"\n=== {result.name} ({result.seconds:.0f} s, {cpu_seconds:.0f} s of CPU){verdict}\n{output}", flush=True)
    return result


def run(steps: list[Step], logs: pathlib.Path, end: float = math.inf) -> list[Result]:
    """It starts no deferrable step that would probably run beyond `end`, a time of time.monotonic(), and no step that comes
    after such a step. A step that has started always counts.
    When it is interrupted, it interrupts the running steps, shows where they were, and waits for them."""
    results = [result for step in steps if (result := skip_of(step))]
    waiting = [step for step in steps if step.name not in {result.name for result in results}]
    jobs: dict[int, Job] = {}
    try:
        while waiting or jobs:
            while step := next_step(waiting, [job.step for job in jobs.values()], ALL_SLOTS):
                waiting.remove(step)
                if deferral := deferral_of(step, results, (end - time.monotonic()) / pace(steps, results)):
                    results.append(deferral)
                else:
                    job = start(step, logs)
                    jobs[job.process.pid] = job
            if not (waiting or jobs):  # the last ones were left out
                break
            pid, status, usage = os.wait4(-1, 0)
            if pid in jobs:
                results.append(finish(jobs.pop(pid), os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime))
    finally:
        for pid in jobs:
            os.killpg(pid, signal.SIGINT)
        for job in jobs.values():
            print(f"\n=== {job.step.name}: interrupted after {time.monotonic() - job.begun:.0f} s",
                  *job.log.read_text(errors="replace").splitlines()[-20:], sep="\n", flush=True)
        for job in jobs.values():
            job.process.wait()
    return results
