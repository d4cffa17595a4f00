"""Compares the samples of two builds, and prints them with the worst ratio first."""
import statistics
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
    has_regressed: bool

    @property
    def ratio(self) -> float:
        return self.to_floor or self.to_release or 0


def row_of(name: str, rounds: list[Round], released: list[Round]) -> Row:
    """Each ratio is the median of those of the rounds."""
    samples = [each[name] for each in rounds]
    floor, pairs = samples[0].floor, [(new, old[name]) for new, old in zip(samples, released, strict=True) if name in old]
    return Row(name, median_of(samples),
               statistics.median(each[name].wall / each[floor].wall for each in rounds) if floor else None,
               statistics.median(new.wall / old.wall for new, old in pairs) if pairs else None,
               statistics.median(new.other / old.other for new, old in pairs) if pairs else None,
               len(pairs) > 1 and not name.startswith(FLOOR)
               and all(new.wall > old.wall * bench.REGRESSION + NOISE_SECONDS for new, old in pairs))


def print_row(row: Row) -> None:
    ratios = "".join(f"{ratio:9.2f}" if ratio else " " * 9 for ratio in (row.to_floor, row.to_release, row.other_to_release))
    times = "".join(f"{seconds * 1000:9.{int(seconds < 0.01)}f}" for seconds in (row.sample.wall, row.sample.guests, row.sample.other))
    print(f"{row.name:68}{ratios}{times}  {row.sample.floor}{'; REGRESSED in each round' * row.has_regressed}".rstrip())


def report(rounds: list[Round], released: list[Round], release: str) -> None:
    rows = sorted((row_of(name, rounds, released) for name in rounds[0]), key=lambda row: (row.name.startswith(FLOOR), -row.ratio))
    print(f"\n{'':68}{'time, against':>18}{'other CPU':>10}{'ms of':>8}{'CPU ms of':>18}")
    print(f"{f'medians of {len(rounds)} rounds':68}{'floor':>9}{release:>9}{release:>9}{'time':>9}{'guests':>9}{'other':>9}")
    for row in rows:
        print_row(row)
    bench.rows.extend(rows)
    bench.missed += sum(row.has_regressed for row in rows)
