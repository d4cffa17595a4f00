"""Times calls, and records with what each is compared."""
import collections
import statistics
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from cases import expect
from cpu_account import CpuAccount
from timeline import Timeline

ANY = object()
FLOOR = "floor: "


class Sample(NamedTuple):
    """Seconds for one call."""
    wall: float
    guests: float
    other: float
    floor: str  # the name of the sample with which it is compared; if empty, it is compared with the release
    tls_mib: float  # what the call sends or receives through the kubelet API, if that is much
    boot_seconds: float  # of the boots that the call needs and the release lacked


def median_of(samples: list[Sample]) -> Sample:
    return samples[0]._replace(**{part: statistics.median(getattr(sample, part) for sample in samples)
                                  for part in ("wall", "guests", "other")})


class Stopwatch:
    def __init__(self, cpu: CpuAccount, timeline: Timeline | None, has_floors: bool) -> None:
        self.has_floors = has_floors
        self.cpu, self.timeline, self.samples = cpu, timeline, collections.defaultdict[str, list[Sample]](list)

    def __call__(self, name: str, call: Callable[[], Any], repeat: int = 1, *, gives: object = ANY, floor: str = "",
                 tls_mib: float = 0, boot_seconds: float = 0) -> Any:
        """Records the median wall time and the mean CPU time, and returns the last result. Each must equal `gives`."""
        self.cpu.await_quiet()
        before, walls, own = self.cpu.seconds(), [], 0.0
        for _ in range(repeat):
            begin, own = time.perf_counter(), own - time.process_time()
            result = call()
            own += time.process_time()
            walls.append(time.perf_counter() - begin)
            expect(f"{name} gives the right result", gives is ANY or result == gives, True)
        ended = time.time()
        guests, other = (now - then for now, then in zip(self.cpu.seconds(), before, strict=True))
        if self.timeline:
            self.timeline.show(f"{self.timeline.cluster.build}: {name}", ended - walls[-1], ended)
        self.samples[name].append(Sample(statistics.median(walls), guests / repeat, (other + own) / repeat, floor, tls_mib, boot_seconds))
        return result

    def floor(self, name: str, call: Callable[[], Any], repeat: int = 1, *, gives: object = ANY) -> str:
        """Times a plain operation that does the same work, if this round has floors. Returns the name for `floor=`."""
        if self.has_floors:
            self(FLOOR + name, call, repeat, gives=gives)
        return FLOOR + name
