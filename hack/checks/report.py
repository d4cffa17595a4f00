"""The end of a check's output: what failed, what did not run, and the totals."""
import collections
from collections.abc import Sequence

from .step import Result


def summarize(results: list[Result], skips_fail: bool, not_run: Sequence[str] = ()) -> bool:
    """Returns whether the check has passed. Each step that has not run counts as a failure."""
    print()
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
    if not_run:
        print(f"not run: {' '.join(not_run)}")
    passed, failed = sum(result.passed for result in results), sum(result.failed for result in results) + len(not_run)
    skipped = sum(map(len, skips.values()))
    if not skipped:
        print("Nothing was skipped for lack of a privilege or a tool.")
    elif skips_fail:
        print("Each skip is a failure, since CI is set.")
        failed, skipped = failed + skipped, 0
    skipped += sum(len(result.optional_skips) for result in results)
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    return passed > 0 and failed == 0
