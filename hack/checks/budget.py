"""How long each check may take, and how long its suites are expected to take, on two slow cores with warm caches."""
from collections.abc import Sequence

from .plan import suites_of
from .step import ALL_SLOTS, BACKGROUND
from .suite import Check, Suite, Timed

# The minutes for make check, for all of .ci/run, and for what make check-release adds to that.
LIMITS = {(Check.QUICK,): 5, (Check.STATIC, Check.QUICK, Check.CI): 45, (Check.RELEASE,): 140}
SLOWDOWN = 2  # the same run has taken twice as long on a slow machine as on the one that timed the suites
SLOTS = 4  # of two cores
BUILD_MINUTES = {Check.CI: 3, Check.RELEASE: 3}  # for the builds from the compiler's cache: the usual one, and that with the sanitizers


def seconds_of(suite: Suite) -> float:
    """For how long the suite takes up the whole machine."""
    slots = SLOTS if suite.slots in (BACKGROUND, ALL_SLOTS) else min(suite.slots, SLOTS - 1)
    return suite.seconds * (SLOWDOWN if isinstance(suite.seconds, Timed) else 1) * slots / SLOTS


def minutes_of(checks: Sequence[Check], table: Sequence[Suite]) -> float:
    return sum(BUILD_MINUTES.get(check, 0) + sum(map(seconds_of, suites_of(check, table))) / 60 for check in checks)
