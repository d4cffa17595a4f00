"""Turns rows of test/suites.py into the steps of a check."""
import dataclasses
from collections.abc import Sequence

from .step import ALL_SLOTS, BACKGROUND, LOGS, Step
from .suite import BOOT_LAYER, CLIENTS, MAKE, PACKAGES, PROGRAMS, SANITIZERS, SERVERS, SIMULATOR, UNIT_TESTS, Check, Suite

PARTS = {"static": Check.STATIC, "quick": Check.QUICK, "ci": Check.CI, "release": Check.RELEASE, "campaign": Check.CAMPAIGN}
BUILDS = (PROGRAMS, SIMULATOR, UNIT_TESTS)
SHARED = (PACKAGES, *BUILDS, BOOT_LAYER, SERVERS, CLIENTS, SANITIZERS)
PREPARATION_SECONDS = 90 * 60  # it may build Kubernetes from source
VECTORS = 702  # examples of the Go implementation's behaviour, without those in test/vectors.skip


@dataclasses.dataclass
class Part:
    preparation: list[Step]  # downloads and builds, which tests must not do side by side or without a network
    steps: list[Step]

    def choose(self, names: list[str]) -> list[Step]:
        """With the builds that they wait for, so that none tests an old program."""
        builds = {other for step in self.steps if step.name in names for other in step.after if other.startswith("build-")}
        return [step for step in self.steps if step.name in {*names, *builds}]


def deadline(suite: Suite, suites: Sequence[Suite]) -> int:
    """In seconds. It leaves room for a busy machine, and for the downloads of a first run. A background suite may get no
    processor time until the others have ended."""
    others = sum(other.seconds for other in suites) if suite.slots == BACKGROUND else 0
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
        words = [":".join([suite.name.replace("-", "_"), *suite.cases]) for suite in members]
        found.append(dataclasses.replace(
            members[0], name=f"suites-{group}", seconds=sum(suite.seconds for suite in members), cases=(),
            command=" ".join(["test/integration/together.py", *words]),
            prepare=tuple(dict.fromkeys(command for suite in members for command in suite.prepare))))
    return found


def rank(suite: Suite) -> tuple[bool, bool, bool, int]:
    """Suites with VMs start first, and then the longest, so that none runs alone at the end. Those that take the whole
    machine or wait for the sanitizers' build come last."""
    return suite.slots == ALL_SLOTS, SANITIZERS in suite.prepare, suite.needs != "vms", -suite.seconds


def part_of(suites: Sequence[Suite]) -> Part:
    steps = [Step(suite.name, suite.script(prepared=SHARED), ALL_SLOTS if suite.check == Check.CAMPAIGN else suite.slots,
                  suite.needs, suite.after + ("build-asan",) * (SANITIZERS in suite.prepare), suite.outside,
                  deadline(suite, suites))
             for suite in sorted(joined(suites), key=rank)]
    if any(SANITIZERS in suite.prepare for suite in suites):
        starved = sum(suite.seconds for suite in suites)
        steps.insert(0, Step("build-asan", SANITIZERS, BACKGROUND, deadline=PREPARATION_SECONDS + starved))
    return Part(preparation(suites), steps)


def suites_of(check: Check, table: Sequence[Suite]) -> list[Suite]:
    return [part for suite in table if (part := suite.in_check(check))]


def evidence(name: str, command: str, earlier: str, steps: Sequence[Step]) -> Step:
    """A last step, which judges what these steps and those of the `earlier` part have recorded."""
    return Step(name, f"if [ -d {LOGS / earlier} ]; then {command}; else echo left out: it needs a run of hack/check {earlier} first; fi",
                needs="firewall", after=tuple(step.name for step in steps))


def named_part(name: str, table: Sequence[Suite]) -> Part:
    part = part_of(suites_of(PARTS[name], table))
    if name == "ci":
        proved = f"proved=$(cut -d ' ' -f 1 {LOGS}/{{quick,ci}}/*.vectors | sort -u | wc -l)"
        part.steps.append(evidence("vectors", f"{proved}; echo $proved of {VECTORS} test vectors proved; [ $proved -ge {VECTORS} ]",
                                   "quick", part.steps))
    if name == "release":
        campaigns = " ".join(suite.name for suite in table if suite.check == Check.CAMPAIGN)
        part.steps += [evidence("observability", f"hack/check-observability {LOGS}/{{quick,ci,release}}/*.observed", "ci", part.steps),
                       Step("campaigns", f"echo left out: all or most of {campaigns}")]
    return part
