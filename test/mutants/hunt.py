"""Searches for a run of the simulator that fails with a mutant and passes without it.

`make sim-mutants` compiles only the files that a mutant changes, and links them with the build of `VARIANT`. The first
violation that the unchanged tree does not have catches the mutant. One that survives its scenario meets all scenarios, their
crash points and 2,000 seeds. If these catch it, it is printed as `searched`, and its entry should be corrected.
`MUTANT_LIMIT_S` fails a mutant that survives so many seconds."""
import dataclasses
import math
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Iterator

from builder import Unusable

FIRST_CRASH_POINTS = 64
BATCHES = [40, 160, 600]
RUN_LIMIT_S = 60  # one run of a scenario takes a fraction of a second
WAYS = ["done", "killed before", "killed after", "refused", "done, answer lost", "hangs", "stopped half-way"]  # enum sim_way


class OutOfTime(Exception):
    """The mutant has survived until its deadline."""


def scenarios_of(simulator: pathlib.Path) -> list[str]:
    done = subprocess.run([simulator, "--scenario", "?"], capture_output=True, text=True, check=False)
    return [line.split()[0] for line in done.stderr.splitlines()[1:]]


@dataclasses.dataclass
class Hunt:
    """Each stage gives a description of how it caught the mutant, or None."""
    mutated: pathlib.Path
    unchanged: pathlib.Path
    jobs: int
    deadline: float  # of time.monotonic(); may be infinite

    def _run(self, *arguments: str, limit_s: float = math.inf) -> tuple[int, str]:
        timeout = min(limit_s, self.deadline - time.monotonic())
        try:
            done = subprocess.run([self.mutated, "--jobs", str(self.jobs), *arguments], stdout=subprocess.PIPE,
                                  stderr=subprocess.DEVNULL, text=True, check=False,
                                  timeout=None if math.isinf(timeout) else timeout)
        except subprocess.TimeoutExpired:
            if timeout < limit_s:
                raise OutOfTime from None
            return 1, "FAILED, does not end: the daemons work against each other for ever"
        if done.returncode == -signal.SIGABRT:
            return 1, "FAILED, an assertion does not hold"
        if done.returncode not in (0, 1):
            raise Unusable(f"sim {' '.join(arguments)}: exit {done.returncode}\n{done.stdout[-1000:]}")
        return done.returncode, done.stdout

    def _passes_unchanged(self, *replay: str) -> bool:
        return subprocess.run([self.unchanged, *replay], capture_output=True, check=False).returncode == 0

    def _scenario(self, name: str, call: int = 0, way: str = "done") -> str | None:
        replay = ["--scenario", name, "--call", str(call), "--way", str(WAYS.index(way))]
        code, out = self._run(*replay, limit_s=RUN_LIMIT_S)
        if code == 0 or not self._passes_unchanged(*replay):
            return None
        found = re.search(r"FAILED, (.*)", out)
        fault = f"call {call} {way}" if call else "no fault"
        return f"{name}, {fault}: {found[1] if found else f'exit {code}'}"

    def _crash_points(self, scenario: str, count: int = 0) -> str | None:
        """A count of 0 runs all of them."""
        code, out = self._run("--crash-points", scenario, "--sample", str(count), "--first", "1", "--max-failures", "1")
        replay = re.search(r"replay: sim (.*) --trace", out)
        found = re.search(r"FAILED (.*)", out)
        if code == 0 or not self._passes_unchanged(*(replay[1].split() if replay else ["--scenario", scenario])):
            return None
        return found[1] if found else f"exit {code}"

    def _seeds(self, first: int, end: int) -> str | None:
        while first < end:
            code, out = self._run("--runs", str(end - first), "--first", str(first), "--max-failures", "1", "--brief")
            if code == 0:
                return None
            found = re.search(r"FAILED seed (\d+): (.*)", out)
            if not found:
                raise Unusable(f"the seeds from {first} failed, and the simulator named none:\n{out[-1000:]}")
            if self._passes_unchanged("--seed", found[1]):
                return f"seed {found[1]}: {found[2]}"
            first = int(found[1]) + 1
        return None

    def named_stages(self, scenario: str, fault: tuple[str, str] | None) -> Iterator[str | None]:
        """What the mutant's entry says will catch it."""
        yield self._scenario(scenario)
        if not fault:
            return
        pattern, way = fault
        if way not in WAYS:
            raise Unusable(f"the way of its fault is none of {WAYS[1:]}")
        calls = re.findall(r"^call (\d+) (.*)", self._run("--scenario", scenario, "--list-calls")[1], re.M)
        yield from (self._scenario(scenario, int(number), way) for number, text in calls if re.search(pattern, text))

    def other_stages(self, likely: str | None, scenarios: list[str], seeds: int) -> Iterator[str | None]:
        """The quick ones first."""
        others = [name for name in scenarios if name != likely]
        if likely:
            yield self._crash_points(likely, FIRST_CRASH_POINTS)
        yield from map(self._scenario, others)
        if likely:
            yield self._crash_points(likely)
        first = 1
        for batch in BATCHES:
            yield self._seeds(first, first + batch)
            first += batch
        yield from map(self._crash_points, others)
        yield self._seeds(first, seeds + 1)
