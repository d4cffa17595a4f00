"""The end of a check's output: the time of each step, what failed, what did not run, and the totals."""
import collections
import dataclasses
import json
import pathlib

from .step import Result


def save(results: list[Result], logs: pathlib.Path) -> None:
    """For the summary of several parts. No step is ever spared because of an earlier result."""
    (logs / "results.json").write_text(json.dumps([dataclasses.asdict(result) for result in results]))


def load(logs: pathlib.Path) -> list[Result]:
    try:
        return [Result(**fields) for fields in json.loads((logs / "results.json").read_text())]
    except FileNotFoundError:
        return [Result(logs.name, failed=1, excerpt=["this part did not run to its end"])]


def print_times(results: list[Result]) -> None:
    print(f"\n{'step':28}{'passed':>8}{'failed':>8}{'seconds':>9}{'of CPU':>8}")
    for result in results:
        if result.seconds:
            print(f"{result.name:28}{result.passed:8}{result.failed:8}{result.seconds:9.0f}{result.cpu_seconds:8.0f}")
    print(f"{'all':53}{sum(result.cpu_seconds for result in results):8.0f}\n")


def summarize(results: list[Result], skips_fail: bool) -> bool:
    """Returns whether the check has passed."""
    print_times(results)
    skips, omissions = collections.defaultdict(list), collections.defaultdict(list)
    for result in results:
        if result.failed:
            print(f"FAILED: {result.name}: " + "\n    ".join(result.excerpt))
    for result in results:
        for text in result.left_out:
            omissions[text].append(result.name)
        for text in result.optional_skips:
            print(f"skipped (optional): {result.name}: {text}")
        for text in result.skipped:
            skips[text].append(result.name)
    for text, names in omissions.items():
        print(f"left out: {', '.join(names)}: {text}")
    for text, names in skips.items():
        print(f"skipped: {', '.join(names)}: {text}")
    passed, failed = sum(result.passed for result in results), sum(result.failed for result in results)
    skipped = sum(map(len, skips.values()))
    if not skipped:
        print("Nothing was skipped for lack of a privilege or a tool.")
    elif skips_fail:
        print("Each skip is a failure, since CI is set.")
        failed, skipped = failed + skipped, 0
    skipped += sum(len(result.optional_skips) for result in results)
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    return passed > 0 and failed == 0
