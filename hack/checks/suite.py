"""What a row of test/suites.py consists of."""
import dataclasses
import enum
import os
import re
import shlex
from collections.abc import Collection, Sequence
from typing import Self

# A VARIANT on the command line of a calling make would otherwise override the one in the environment.
MAKE = f"make -s -j{len(os.sched_getaffinity(0))} VARIANT=$VARIANT"

# Preparations that many suites share. A check runs each once, before its suites, which must not build side by side.
PACKAGES = "hack/deps"
PROGRAMS = f"{MAKE} all"
SIMULATOR = f"{MAKE} build/$VARIANT/sim"
UNIT_TESTS = f"{MAKE} unit-build"
BOOT_LAYER = f"{MAKE} boot-layer"
SERVERS = "hack/kube build > /dev/null && hack/kube helm > /dev/null"
CLIENTS = "(hack/kubelet-tools && hack/python-client && hack/python-e2b) > /dev/null"
SANITIZERS = f"{MAKE} all unit-build build/asan/sim VARIANT=asan"


class Check(enum.Enum):
    """The values say what runs a suite. Each of the first four has a budget; see budget.py."""
    STATIC = ".ci/run, first"
    QUICK = "make check"
    CI = ".ci/run"
    RELEASE = "make check-release"
    CAMPAIGN = "campaign"
    BENCH = "make bench BENCHES='bench*'"
    ALONE = "only test/run"  # it changes the machine itself, so no check runs it, and its row has no subjects


class Timed(int):
    """Seconds that were measured on two cores of an AMD EPYC, with emulated guests, and rounded.
    Plain seconds are a guess for a slow machine."""


@dataclasses.dataclass(frozen=True)
class Sample:
    """The part of a suite that an earlier check runs."""
    check: Check
    seconds: int
    cases: str = ""  # separated by spaces; by default all
    variables: str = ""  # shell assignments that make it smaller


@dataclasses.dataclass(frozen=True)
class Suite:
    name: str
    # A bash command, whose arguments are the chosen cases. A program that selects cases with case_runner.py gets "$@",
    # and can list them; any other program gets $*.
    command: str
    check: Check  # the one that runs all of it
    seconds: int  # its usual time in that check; see Timed
    # Prefixes of the paths that the suite tests, which may contain *. Unless this is empty, the suite's own Python
    # files count too.
    subjects: str
    prepare: tuple[str, ...] = ()  # commands that install, download and build what it needs
    needs: str = ""  # an argument of hack/preflight
    outside: tuple[str, ...] = ()  # variables with the paths of outside programs; without one, it is skipped
    slots: int = 1  # its share of the machine; see step.py
    after: tuple[str, ...] = ()  # suites that must not run beside it, and go first
    group: str = ""  # in a check, a group's suites share one control plane, in the order of the table
    extra_seconds: int = 0  # added to its deadline, for a run that must analyse or build everything
    listing: str = ""  # prints the cases of a program that cannot list them
    samples: tuple[Sample, ...] = ()
    cases: tuple[str, ...] = ()  # set by in_check

    def in_check(self, check: Check) -> Self | None:
        """Returns what that check runs of this suite."""
        for sample in self.samples:
            if sample.check == check:
                return dataclasses.replace(self, check=check, seconds=sample.seconds, cases=tuple(sample.cases.split()),
                                           prepare=self.prepare + (f"export {sample.variables}",) * bool(sample.variables))
        return self if self.check == check else None

    def takes_cases(self) -> bool:
        return bool(re.search(r"\$\{?[@*1]", self.command))

    def files(self) -> list[str]:
        """Returns the files that the command names, relative to the checkout."""
        return re.findall(r"(?<![\w/])(?:test|hack)/[\w./-]+", self.command)

    def program(self) -> str:
        """Returns the suite's main file, or the beginning of its command if that names no file."""
        tests = [name for name in self.files() if name.startswith("test/")]
        return (tests[-1:] or self.files() or [" ".join(self.command.split()[:3])])[0]

    def script(self, cases: Sequence[str] = (), prepared: Collection[str] = ()) -> str:
        """Its preparation, without what has been `prepared`, and then its command."""
        cases = cases or self.cases
        commands = [*(command for command in self.prepare if command not in prepared), self.command]
        return " && ".join([f"set -- {shlex.join(cases)}", *commands] if cases else commands)
