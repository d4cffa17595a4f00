#!/usr/bin/env python3
"""Runs the tests of E2B's own repository, unchanged, on real guests, and reports the results by folder.

A first pass with an invalid key finds the tests that need a server; only those count. The default time limit of a test
is four times E2B's, and the sandboxes of Python's git tests last as long.
Outcomes and messages are kept in build/e2b-tests-LANGUAGE.json; delete it for another checkout."""
import argparse
import collections
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from xml.etree import ElementTree

import harness

from cases import SET, cocoonset, cocoonsnapshot, expect
from claims import pools_of
from cluster import REPO

TEST_SECONDS, SUITE_SECONDS = 120, 90 * 60
# Files that test the SDK against mocks, some of which expect E2B's domain.
MOCKED = re.compile(r"config_?propagation|client_lifecycle|/(iam|networkTransform|abortSignal|rpcHeaders|"
                    r"lifecycleRequest|egressProxy|http2|urls|in.?flight|validateApiKey)\.test", re.I)
# Their guests would call hosts on the internet, so they never get a guest.
INTERNET = re.compile(r"internet_?access\.|network\.(py|test\.ts)::(?!.*(public_?traffic|mask_?request))", re.I)
OUTCOMES = ("passed", "failed", "needs the internet", "not run")


class Python:
    package = "python-sdk"
    patterns = ("*sync/api_*/test_*.py", "*sync/sandbox_*/**/test_*.py", "shared/git/test_*.py")

    @staticmethod
    def command(options, tests, report):
        return ["env", f"PYTHONPATH={REPO}/test/e2b", options.python, "-m", "pytest", "-q", "--tb=native",
                "--no-summary", "-p", "no:cacheprovider", "-p", "upstream_plugin",
                f"--timeout={TEST_SECONDS}", f"--junitxml={report}",
                *([f"--numprocesses={options.jobs}"] if options.jobs > 1 else []), *tests]

    @staticmethod
    def name(entry):
        return f"{entry.get('classname').replace('.', '/')}.py::{entry.get('name')}"


class JavaScript:
    package = "js-sdk"
    patterns = ("api/*.test.ts", "sandbox/**/*.test.ts")

    @staticmethod
    def command(options, tests, report):
        files, _, names = zip(*(test.partition("::") for test in tests), strict=True)
        pattern = "|".join(re.escape(name.replace(" > ", " ")) for name in names)
        return ["node_modules/.bin/vitest", "run", "--project=unit", f"--maxWorkers={options.jobs}", "--no-isolate",
                "--silent=true", f"--testTimeout={TEST_SECONDS * 1000}", "--reporter=junit", f"--outputFile={report}",
                *([f"--testNamePattern=^({pattern})$"] if all(names) else []), *sorted(set(files))]

    @staticmethod
    def name(entry):
        return f"{entry.get('classname')}::{entry.get('name')}"


def folder_of(test):
    return re.sub("_a?sync$", "", test.partition("::")[0].split("/")[-2])


class Suite:
    def __init__(self, options):
        self.options, self.language = options, Python if options.language == "python" else JavaScript
        self.root = options.checkout / "packages" / self.language.package
        self.record = REPO / f"build/e2b-tests-{options.language}.json"
        self.results = json.loads(self.record.read_text()) if self.record.exists() else {}
        self.deadline = time.monotonic() + SUITE_SECONDS

    def execute(self, tests, environment):
        """Yields the name and result of each test that ran before the deadline."""
        report = self.record.with_suffix(".xml")
        report.unlink(missing_ok=True)
        with subprocess.Popen(self.language.command(self.options, tests, report), cwd=self.root, env=environment,
                              stdin=subprocess.DEVNULL, start_new_session=True) as process:
            try:
                process.wait(self.deadline - time.monotonic())
            except subprocess.TimeoutExpired:
                return
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
        for entry in ElementTree.parse(report).iter("testcase"):
            problems = [child for child in entry if child.tag in ("failure", "error")]
            if entry.find("skipped") is None:
                yield self.language.name(entry), {
                    "outcome": "failed" if problems else "passed", "seconds": float(entry.get("time")),
                    "message": " ".join(problem.get("message", "") for problem in problems),
                    "trace": "".join(problem.text or "" for problem in problems)}

    def survey(self, environment):
        files = sorted(str(file.relative_to(self.root)) for pattern in self.language.patterns
                       for file in self.root.glob(f"tests/{pattern}") if not MOCKED.search(str(file)))
        expect(f"{self.root} has tests", bool(files), True)
        print("With an invalid key, to find the tests that need a server:", flush=True)
        for test, result in self.execute(files, environment | {"E2B_API_KEY": "e2b_" + "0" * 40}):
            if result["outcome"] == "failed":
                self.results[test] = {"outcome": "needs the internet" if INTERNET.search(test) else "not run"}

    def run(self, environment):
        if not self.results:
            self.survey(environment)
        left_out = ("needs the internet", "passed") if self.options.failed else ("needs the internet",)
        chosen = [test for test, result in self.results.items()
                  if result["outcome"] not in left_out and re.search(self.options.only, test)]
        self.results |= {test: {"outcome": "not run"} for test in chosen}
        for folder in sorted(set(map(folder_of, chosen))):
            tests = [test for test in chosen if folder_of(test) == folder]
            print(f"{folder}: {len(tests)} tests", flush=True)
            self.results |= {test: result for test, result in self.execute(tests, environment) if test in tests}
            self.record.write_text(json.dumps(self.results, indent=1))

    def report(self):
        counts = collections.defaultdict(collections.Counter)
        for test, result in self.results.items():
            counts[folder_of(test)][result["outcome"]] += 1
            if result["outcome"] == "failed":
                print(f"{test}\n    {' '.join(result['message'].split())[:200]}")
        print(f"\n{'folder':10}", *OUTCOMES, sep="  ")
        for folder, count in [*sorted(counts.items()), ("all", sum(counts.values(), collections.Counter()))]:
            print(f"{folder:10}", *(f"{count[outcome]:{len(outcome)}}" for outcome in OUTCOMES), sep="  ")


def start_pool(case):
    """With a boot snapshot, and the snapshot settings of make up."""
    tenant = harness.start(case, node={"SNAPSHOT_FORMAT": "v3", "SNAPSHOT_BASE_CHECK": "deferred"}, replicas=0)
    path = f"{pools_of(case)}/base"
    spec = case.api.get(path)["spec"]["template"]["spec"]
    case.apply(cocoonset("boot") | {"spec": spec})
    case.kubectl("wait", "cocoonset/boot", "--for=condition=Ready", "--timeout=280s")
    case.kubectl("exec", "boot-0", "--", "bash", "-lc", "python3 -c pass; git --version")
    case.apply(cocoonsnapshot("boot", "boot"))
    case.kubectl("wait", "cocoonsnapshot/boot", "--for=condition=Ready", "--timeout=280s")
    case.delete(name="boot")
    annotations = {SET + "boot-snapshot": json.dumps({"name": "boot", "spec": spec})}
    case.api.merge(path, {"metadata": {"annotations": annotations}, "spec": {"replicas": 2}})
    tenant.allow_ports()
    return tenant


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=pathlib.Path, help="of E2B; for JavaScript, with its node_modules")
    parser.add_argument("language", choices=["python", "javascript"])
    parser.add_argument("--python", default="python3", help="has the dependencies of the Python SDK and of its tests")
    parser.add_argument("--only", default="", help="a regular expression for FILE::TEST")
    parser.add_argument("--jobs", type=int, default=1, help="tests at a time")
    parser.add_argument("--failed", action="store_true", help="leave out the tests that passed in their last run")
    suite = Suite(parser.parse_args())
    harness.enter(real=True)

    def upstream_report(case):
        suite.run(start_pool(case).environment())
        suite.report()
    del sys.argv[1:]
    harness.run([upstream_report], real=True)


if __name__ == "__main__":
    main()
