"""Turns rows of test/suites.py into the steps of a check."""
import dataclasses
import pathlib
import random
from collections.abc import Sequence

from .step import ALL_SLOTS, BACKGROUND, Step
from .suite import BOOT_LAYER, CLIENTS, MAKE, PACKAGES, PROGRAMS, SANITIZERS, SERVERS, SIMULATOR, UNIT_TESTS, Check, Suite

VECTORS, OBSERVED = pathlib.Path("build/vectors.log"), pathlib.Path("build/observed.log")
PARTS = {"static": {Check.STATIC}, "quick": {Check.QUICK}, "long": {Check.LONG, Check.SLOW}, "ci": {Check.CI, Check.LONG},
         "release": {Check.CI, Check.LONG, Check.SLOW, Check.RELEASE}}
BUILDS = (PROGRAMS, SIMULATOR, UNIT_TESTS)
SHARED = (PACKAGES, *BUILDS, BOOT_LAYER, SERVERS, CLIENTS, SANITIZERS)
PREPARATION_SECONDS = 90 * 60  # it may build Kubernetes from source


@dataclasses.dataclass
class Part:
    preparation: list[Step]  # downloads and builds, which tests must not do side by side or without a network
    steps: list[Step]

    def choose(self, names: list[str]) -> list[Step]:
        """With the builds that they wait for, so that none tests an old program."""
        builds = {other for step in self.steps if step.name in names for other in step.after if other.startswith("build-")}
        return [step for step in self.steps if step.name in {*names, *builds}]

    def in_turns(self, seed: str) -> list[Step]:
        """For a check with a time limit. The deferrable steps come last, in an order that differs for each seed, so that
        a slow machine does not always leave out the same ones. They wait for the background steps, which they would
        otherwise push beyond the limit."""
        background = tuple(step.name for step in self.steps if step.slots == BACKGROUND)
        deferrable = [dataclasses.replace(step, after=step.after + background) for step in self.steps if step.is_deferrable]
        random.Random(seed).shuffle(deferrable)
        return [step for step in self.steps if not step.is_deferrable] + deferrable


def deadline(suite: Suite, suites: Sequence[Suite]) -> int:
    """In seconds. It leaves room for a busy machine, and for the downloads of a first run. A background suite may get no
    processor time until the others have ended, except for those of a release, which take the machine in turn."""
    is_starved = suite.slots == BACKGROUND and suite.check != Check.RELEASE
    others = sum(other.seconds for other in suites if is_starved and other.check != Check.RELEASE)
    return 15 * 60 + 4 * suite.seconds + suite.extra_seconds + 4 * others // min(ALL_SLOTS, 4)


def preparation(suites: Sequence[Suite]) -> list[Step]:
    wanted = {command for suite in suites for command in suite.prepare}
    targets = " ".join(command.removeprefix(f"{MAKE} ") for command in BUILDS if command in wanted)
    steps = [(PACKAGES in wanted, Step("packages", PACKAGES, ALL_SLOTS)),
             (SERVERS in wanted, Step("servers", "hack/kube versions && hack/kube helm", needs="namespaces")),
             (bool(targets), Step("build", f"{MAKE} {targets}")),
             (BOOT_LAYER in wanted, Step("boot-layer", BOOT_LAYER, needs="namespaces", after=("build",))),
             (CLIENTS in wanted, Step("clients", CLIENTS, needs="namespaces"))]
    return [dataclasses.replace(step, deadline=PREPARATION_SECONDS) for is_wanted, step in steps if is_wanted]


def joined(suites: Sequence[Suite]) -> list[Suite]:
    """Each group becomes one suite."""
    found = [suite for suite in suites if not suite.group]
    for group in dict.fromkeys(suite.group for suite in suites if suite.group):
        members = [suite for suite in suites if suite.group == group]
        found.append(dataclasses.replace(
            members[0], name=f"suites-{group}", seconds=sum(suite.seconds for suite in members),
            command=" ".join(["test/integration/together.py", *(suite.name.replace("-", "_") for suite in members)]),
            prepare=tuple(dict.fromkeys(command for suite in members for command in suite.prepare))))
    return found


def is_deferrable(suite: Suite) -> bool:
    """The integration suites of make check-long are, but not the simulator or the unit tests with the sanitizers."""
    return suite.check in (Check.LONG, Check.SLOW) and suite.slots == 1


def rank(suite: Suite) -> tuple[bool, bool, bool, bool, int]:
    """Suites with VMs start first, and then the longest, so that none runs alone at the end. Those that take the whole
    machine or wait for the sanitizers' build come last."""
    return (suite.check == Check.RELEASE, suite.slots == ALL_SLOTS, SANITIZERS in suite.prepare and suite.slots != BACKGROUND,
            suite.check != Check.CI, -suite.seconds if is_deferrable(suite) else 0)


def part_of(suites: Sequence[Suite]) -> Part:
    steps = [Step(suite.name, suite.script(prepared=SHARED), ALL_SLOTS if suite.check == Check.RELEASE else suite.slots,
                  suite.needs, suite.after + ("build-asan",) * (SANITIZERS in suite.prepare), suite.outside,
                  deadline(suite, suites), suite.seconds, is_deferrable(suite))
             for suite in sorted(joined(suites), key=rank)]
    if any(SANITIZERS in suite.prepare for suite in suites):
        steps.insert(0, Step("build-asan", SANITIZERS, BACKGROUND, deadline=PREPARATION_SECONDS))
    return Part(preparation(suites), steps)


def evidence(steps: Sequence[Step]) -> Step:
    """Returns the step which checks that each documented event and metric was seen, by these steps or by those of make
    check."""
    command = f"hack/check-observability {OBSERVED} && echo $(cut -d ' ' -f 1 {VECTORS} | sort -u | wc -l) test vectors proved"
    if not pathlib.Path("build/check/quick/results.json").exists():
        command = "echo left out: it needs a run of make check first"
    return Step("observability", command, needs="firewall", after=tuple(step.name for step in steps))


def named_part(name: str, table: Sequence[Suite]) -> Part:
    part = part_of([suite for suite in table if suite.check in PARTS[name]])
    if Check.LONG in PARTS[name]:
        last = {suite.name for suite in table if suite.check == Check.RELEASE}
        first = [step for step in part.steps if step.name not in last]
        part.steps = [*first, evidence(first), *(dataclasses.replace(step, after=("observability",))
                                                 for step in part.steps if step.name in last)]
    if name == "ci":
        omitted = " ".join(suite.name for suite in table if suite.check in (Check.SLOW, Check.RELEASE))
        part.steps.insert(0, Step("check-release", f"echo left out: {omitted}"))
    return part
