"""Compares the samples of two builds, and prints them with the worst ratio first."""
import collections
import statistics
from collections.abc import Iterable
from typing import NamedTuple

import bench

from .stopwatch import FLOOR, Sample, median_of

Round = dict[str, Sample]
NOISE_SECONDS = 0.005


class Row(NamedTuple):
    name: str
    sample: Sample
    to_floor: float | None
    to_release: float | None
    other_to_release: float | None
    mbedtls_seconds: float  # a required cost, so it is no regression
    slower_rounds: int  # 0 unless it was slower than in the release in each round

    @property
    def ratio(self) -> float:
        return self.to_floor or self.to_release or 0


def median_ratio(pairs: Iterable[tuple[float, float]]) -> float | None:
    ratios = [one / other for one, other in pairs if other > 0]
    return statistics.median(ratios) if ratios else None


class Comparison:
    def __init__(self, mbedtls_seconds_for_a_mib: float, rounds_to_fail: int) -> None:
        self.mbedtls, self.rounds_to_fail = mbedtls_seconds_for_a_mib, rounds_to_fail
        self.rounds = collections.defaultdict[str, list[tuple[Round, Round]]](list)

    def add(self, group: str, new: Round, released: Round) -> None:
        self.rounds[group].append((new, released))

    def row(self, group: str, name: str) -> Row:
        """Each ratio is the median of those of the rounds that have timed the call."""
        rounds = [(new, old) for new, old in self.rounds[group] if name in new]
        sample, pairs = median_of([new[name] for new, _ in rounds]), [(new[name], old[name]) for new, old in rounds if name in old]
        mbedtls = sample.tls_mib * self.mbedtls
        is_slower = all(new.wall > (old.wall + new.boot_seconds) * bench.REGRESSION + mbedtls + NOISE_SECONDS for new, old in pairs)
        return Row(name, sample, median_ratio((new[name].wall, new[sample.floor].wall) for new, _ in rounds if sample.floor in new),
                   median_ratio((new.wall, old.wall) for new, old in pairs), median_ratio((new.other, old.other) for new, old in pairs),
                   mbedtls, len(pairs) * is_slower)

    def rows(self, group: str) -> list[Row]:
        return [self.row(group, name) for name in self.rounds[group][0][0]]

    def slower(self, group: str) -> set[str]:
        return {row.name for row in self.rows(group) if row.slower_rounds}

    def report(self, release: str) -> None:
        rows = sorted((row for group in self.rounds for row in self.rows(group)), key=lambda row: (row.name.startswith(FLOOR), -row.ratio))
        print(f"\n{'':68}{'time, against':>18}{'other CPU':>10}{'ms of':>8}{'CPU ms of':>18}")
        print(f"{'':68}{'floor':>9}{release:>9}{release:>9}{'time':>9}{'guests':>9}{'other':>9}")
        for row in rows:
            has_regressed = row.slower_rounds >= self.rounds_to_fail
            ratios = "".join(f"{ratio:9.2f}" if ratio else " " * 9 for ratio in (row.to_floor, row.to_release, row.other_to_release))
            times = "".join(f"{seconds * 1000:9.{int(seconds < 0.01)}f}" for seconds in (row.sample.wall, row.sample.guests, row.sample.other))
            costs = {"mbedTLS costs": row.mbedtls_seconds, "further boots cost": row.sample.boot_seconds}
            notes = row.sample.floor, *(f"{cause} {seconds * 1000:.0f} ms" for cause, seconds in costs.items() if seconds), "REGRESSED" * has_regressed
            print(f"{row.name:68}{ratios}{times}  {'; '.join(filter(None, notes))}".rstrip())
            bench.missed += has_regressed
        bench.rows.extend(rows)
