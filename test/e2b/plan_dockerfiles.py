#!/usr/bin/env python3
"""plan_dockerfiles.py FOLDER...: counts the Dockerfiles below each folder that build() accepts, and prints each refusal.

Nothing is built, and a source counts as present. Run it with the Python of hack/python-e2b. It fails below 98 %."""
import collections
import pathlib
import re
import sys
from collections.abc import Sequence
from unittest import mock

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[2] / "python"))
from cocoon_sandbox import BuildError  # noqa: E402
from cocoon_sandbox._build import budget, planning  # noqa: E402
from cocoon_sandbox._build.context import Context  # noqa: E402

NAME = re.compile(r"(.+\.)?dockerfile|dockerfile\.(?!dockerignore$).+", re.IGNORECASE)


class Complete(Context):
    def sources(self, patterns: Sequence[str]) -> list[str]:
        return list(patterns)


def refusal_of(path: pathlib.Path) -> str | None:
    try:
        with budget.enforced(budget.SECONDS), mock.patch.object(planning, "Context", Complete):
            planning.plan(path.parent, path, None, {}, {}, None)
    except (budget.Exceeded, MemoryError) as error:
        return budget.refusal(isinstance(error, budget.Exceeded))
    except BuildError as error:
        return str(error)
    return None


if __name__ == "__main__":
    total: collections.Counter[bool] = collections.Counter()
    for folder in map(pathlib.Path, sys.argv[1:] or sys.exit(__doc__)):
        results = {path: refusal_of(path) for path in sorted(folder.rglob("*")) if NAME.fullmatch(path.name) and path.is_file()}
        total.update(refusal is None for refusal in results.values())
        print(f"{folder}: {list(results.values()).count(None)} of {len(results)}")
        for path in filter(results.get, results):
            print(f"    {path.relative_to(folder)}: {results[path]}")
    print(f"together: {total[True]} of {total.total()}")
    sys.exit(total[True] < 0.98 * max(total.total(), 1))
